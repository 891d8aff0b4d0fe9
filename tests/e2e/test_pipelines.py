"""What pipelines do, from a request to the machines: the script that GitLab and GitHub share."""

import json
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex
from typing import Any

import pytest

from talos_stacks.simulator import html_summary as summing_up
from talos_stacks.simulator.stackfile import read
from tests.e2e.support.apply_config import apply_config
from tests.e2e.support.leaks import forms, leaks, secrets_of
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.pipelines import gitlab
from tests.pipelines.npm import gitlab_ci_local, or_skip

pytestmark = pytest.mark.stack

OWN = "machine:\n  sysctls:\n    vm.max_map_count: '262144'\n"
MERGED = ("CI_PIPELINE_SOURCE=push", "CI_COMMIT_BRANCH=main")
PATCH = "patches/worker/70-own.yaml"
SECRET = 'machine:\n  sysctls:\n    vm.own: {{ secret("own") | flow }}\n'


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """A checkout as a job has it, and its cluster."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("pipelines"))
    shutil.copytree(CHECKOUT / "pipelines", rehearsal.project / "pipelines")
    (rehearsal.project / ".venv").symlink_to(sys.prefix)
    shutil.rmtree(rehearsal.project / "patches/node")  # of another stack
    rehearsal.patch("worker/71-secret.yaml.j2", SECRET)
    with rehearsal.living():
        yield rehearsal


@pytest.fixture(scope="module")
def secrets(lab: Rehearsal) -> dict[bytes, str]:
    """What no job may show: the secrets of the cluster as it came up, and those that tests add."""
    return secrets_of(lab)


SHOWN: list[tuple[str, bytes]] = []
"""What jobs have printed, and what they wrote to the host."""


def job(
    lab: Rehearsal, folder: Path, *arguments: str, host: str = "github"
) -> "tuple[subprocess.CompletedProcess[str], dict[str, Any]]":
    """Run a job in the lab; return how it ended, and what it wrote to the host."""
    inside = f"cd {lab.project} && PYTHONPATH={CHECKOUT} exec {sys.executable} -m tests.e2e.support.pipeline"
    command = f"{inside} {folder / 'texts.json'} {host} {shlex.join(arguments)}"
    ended = lab.ended("sh", "-c", command)
    texts = (folder / "texts.json").read_text()
    SHOWN.extend([("logs", (ended.stdout + ended.stderr).encode()), ("comments", texts.encode())])
    return ended, json.loads(texts)


def kept(lab: Rehearsal) -> dict[Path, bytes]:
    """All that the engine's backend has."""
    return {path: path.read_bytes() for path in (lab.run.folder / "state").rglob("*") if path.is_file()}


@pytest.mark.usefixtures("secrets")
def test_a_request_gets_one_comment_and_a_merge_does_what_was_planned(lab: Rehearsal, tmp_path: Path) -> None:
    or_skip(gitlab_ci_local)
    lab.pulumi("config", "set", "--secret", "own", token_hex(16))
    request = lab.project
    shutil.copy(CHECKOUT / ".gitignore", request)
    target = f"CI_MERGE_REQUEST_DIFF_BASE_SHA={gitlab.clone(request)}"
    (request / PATCH).write_text(OWN)
    gitlab.commit(request)
    ended, texts = job(lab, tmp_path, target, "files", host="gitlab")
    assert (ended.returncode, texts) == (0, {}), ended.stdout + ended.stderr
    assert "+ machine.sysctls" in ended.stdout
    rendered = (request / "out/lab/lab-worker-01/final.yaml").read_bytes()
    assert b"vm.max_map_count" in rendered
    SHOWN.append(("final.yaml", rendered))

    (request / "__main__.py").write_text("raise SystemExit('the program of the request')")
    (request / "patches/all/71-link.yaml").symlink_to("/etc/passwd")
    (request / "cli/patches").mkdir(parents=True)
    (request / "cli/patches/main.py").write_text("raise SystemExit('another program of the request')")
    gitlab.commit(request)
    ended, texts = job(lab, tmp_path, target, "preview: [lab]", host="gitlab")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "the program of the request" not in (lab.project / "__main__.py").read_text()
    assert not (lab.project / "patches/all/71-link.yaml").exists() and not (lab.project / "cli").exists()
    assert (lab.project / PATCH).read_text() == OWN
    ((comment,),) = texts.values()
    assert comment["body"].startswith("<!-- talos-stacks preview lab -->\n### lab: 2 machines change\n")
    assert f"`{PATCH}:3`" in comment["body"]
    assert 'machine.sysctls["vm.own"] (secret): changed' in comment["body"]

    gitlab.commit(request)
    before, state = len(lab.journal()), kept(lab)
    ended, _ = job(lab, tmp_path, *MERGED, "plan: [lab]", host="gitlab")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert state and kept(lab) == state, "who plans may only read"
    plan = lab.run.project / "plan-lab.json"
    steps = json.loads(plan.read_text())["resourcePlans"]
    assert [each["steps"] for urn, each in steps.items() if urn.endswith("ConfigurationApply::lab-worker-01")] == [
        ["update"]
    ]
    SHOWN.append((plan.name, plan.read_bytes()))
    ended, _ = job(lab, tmp_path, *MERGED, "apply: [lab]", host="gitlab")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    changed = {each["machine"] for each in lab.journal()[before:] if each["event"] == "configuration"}
    assert changed == {"lab-worker-01", "lab-worker-02"}


def test_drift_is_an_issue(lab: Rehearsal, secrets: dict[bytes, str], tmp_path: Path) -> None:
    or_skip(gitlab_ci_local)
    ended, texts = job(lab, tmp_path, "CI_PIPELINE_SOURCE=schedule", "drift: [lab]", host="gitlab")
    assert (ended.returncode, texts) == (0, {}), ended.stdout + ended.stderr
    text = lab.configurations()["lab-worker-01"].replace(
        "disableManifestsDirectory: true", "disableManifestsDirectory: false"
    )
    secrets |= dict.fromkeys(forms(by_hand := token_hex(16)), "what somebody wrote by hand")
    text = text.replace(lab.pulumi("config", "get", "own").strip(), by_hand)
    (tmp_path / "edited.yaml").write_text(re.sub(r"(/kubelet:v1\.\d+)\.\d+", r"\1.0", text))
    (tmp_path / "talosconfig").write_text(lab.outputs(secrets=True)["talosconfig"])
    apply_config(lab, tmp_path / "talosconfig", f"{lab.node('lab-worker-01')['address']}={tmp_path / 'edited.yaml'}")
    ended, texts = job(lab, tmp_path, "drift", "lab")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    ((issue,),) = texts.values()
    assert issue["title"] == "Drift of lab" and "### lab: 1 machine changes" in issue["body"]
    kubelet = "ghcr.io/siderolabs/kubelet"
    assert f"`{kubelet}:v1.36.0 -> {kubelet}:v1.36.2: lab-worker-01`" in issue["body"]
    assert "`~ machine.kubelet.disableManifestsDirectory: false -> true`" in issue["body"]
    assert 'machine.sysctls["vm.own"] (secret): changed' in issue["body"]


def test_no_artefact_of_a_pipeline_has_a_secret(lab: Rehearsal, secrets: dict[bytes, str]) -> None:
    stack = read("lab", lab.project)
    page = summing_up.write(lab.run, stack, summing_up.Subject.of(stack), 1.0, failed=False)
    assert page is not None
    shown = [*SHOWN, *((path.name, path.read_bytes()) for path in (page, *lab.project.glob("*.md")))]
    assert {"rehearsal-lab.html", "drift.md", "logs", "comments"} <= {name for name, _ in shown}
    assert leaks(secrets | secrets_of(lab), shown) == []
