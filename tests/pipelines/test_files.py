"""Pipelines: read by the tools that know them, and what must be so in them."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.pulumi_cli.tools import binary
from tests.checkout import ROOT
from tests.pipelines import ACTIONLINT

WORKFLOWS = sorted([*(ROOT / "pipelines/github").glob("*.yml"), *(ROOT / ".github/workflows").glob("*.yml")])


def test_actionlint_finds_nothing_in_the_workflows() -> None:
    found = subprocess.run([binary(ACTIONLINT), "-no-color", *WORKFLOWS], capture_output=True, text=True)
    assert (found.returncode, found.stdout) == (0, "")


def test_zizmor_finds_no_way_in() -> None:
    zizmor = str(Path(sys.executable).parent / "zizmor")
    command = [zizmor, "--offline", "--no-progress", "--color=never", *map(str, WORKFLOWS)]
    found = subprocess.run(command, capture_output=True, text=True)
    assert found.returncode == 0, found.stdout


def merged(jobs: dict[str, Any], name: str) -> dict[str, Any]:
    """A job of GitLab's with all that it extends: mappings are merged, all else is replaced."""
    extends = jobs[name].get("extends", [])
    found: dict[str, Any] = {}
    for part in (*(merged(jobs, each) for each in ([extends] if isinstance(extends, str) else extends)), jobs[name]):
        both = {key: {**found[key], **part[key]} for key in found.keys() & part if isinstance(part[key], dict)}
        found |= {**part, **both}
    return found


GITLAB: dict[str, Any] = yaml.safe_load((ROOT / "pipelines/gitlab.yml").read_text())
JOBS = {name: merged(GITLAB, name) for name in GITLAB if name != "stages" and not name.startswith(".")}
CLOSED = {name: job for name, job in JOBS.items() if "environment" in job}
"""Those that get secrets, which belong to environments."""


def test_on_gitlab_nothing_that_ran_code_of_a_request_reaches_a_job_with_secrets() -> None:
    assert set(CLOSED) == {"preview", "plan", "apply", "drift"}
    for job in CLOSED.values():
        assert job["cache"] == [] and job["variables"]["GIT_STRATEGY"] == "clone"
        assert set(job["dependencies"]) <= set(CLOSED)
    assert "$CI_MERGE_REQUEST_TARGET_BRANCH_NAME == $CI_DEFAULT_BRANCH" in CLOSED["preview"]["rules"][0]["if"]


def test_on_gitlab_only_what_applies_gets_secrets_that_write() -> None:
    reads = {"name": "preview/$STACK", "action": "access"}
    assert {name: job["environment"] for name, job in CLOSED.items()} == {
        **dict.fromkeys(("preview", "plan", "drift"), reads),
        "apply": "production/$STACK",
    }


def test_on_github_no_job_with_secrets_restores_a_cache() -> None:
    jobs = [job for path in WORKFLOWS for job in yaml.safe_load(path.read_text())["jobs"].values()]
    closed = [job for job in jobs if "secrets." in json.dumps(job)]
    assert len(closed) == 5 and all("environment" in job for job in closed)
    for step in (step for job in closed for step in job["steps"]):
        assert not step.get("uses", "").startswith("actions/cache")
        assert "setup-" not in step.get("uses", "") or step["with"]["cache"] is False
