"""Read the jobs of both pipelines."""

from pathlib import Path
from typing import Any

import yaml

from tests.checkout import ROOT


def resolve_job(jobs: dict[str, Any], name: str) -> dict[str, Any]:
    """Return a GitLab job with its `extends` resolved: mappings are merged, and other values are replaced."""
    extends = jobs[name].get("extends", [])
    result: dict[str, Any] = {}
    for part in (
        *(resolve_job(jobs, parent) for parent in ([extends] if isinstance(extends, str) else extends)),
        jobs[name],
    ):
        both = {key: {**result[key], **part[key]} for key in result.keys() & part if isinstance(part[key], dict)}
        result |= {**part, **both}
    return result


def github_jobs(path: Path) -> dict[str, Any]:
    return dict(yaml.safe_load(path.read_text())["jobs"])


GITLAB: dict[str, Any] = yaml.safe_load((ROOT / "pipelines/gitlab.yml").read_text())
GITLAB_JOBS = {name: resolve_job(GITLAB, name) for name in GITLAB if "script" in GITLAB[name]}
GITHUB_JOBS = {name: job for path in ROOT.glob("pipelines/github/*.yml") for name, job in github_jobs(path).items()}


def last_command(service: str, job: str) -> str:
    """Return the line of a job that does its work."""
    if service == "gitlab":
        return str(GITLAB_JOBS[job]["script"][-1])
    return str([step["run"] for step in GITHUB_JOBS[job]["steps"] if "run" in step][-1])
