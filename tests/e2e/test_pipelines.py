"""The GitLab and GitHub pipelines, from a merge request to the nodes."""

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex
from typing import Any

import pytest

from talos_stacks.simulator.rehearsal import html_summary
from talos_stacks.simulator.rehearsal.narrative import Kind, Outcome
from talos_stacks.simulator.stackfile import read
from tests.e2e.support.leaks import secrets_of
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.e2e.support.talos_api import apply_configs
from tests.leak_search import fragments, leaks
from tests.pipelines import gitlab
from tests.pipelines.npm import gitlab_ci_local, or_skip
from tests.versions import KUBERNETES, PREVIOUS_KUBERNETES

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

SYSCTL_PATCH = "machine:\n  sysctls:\n    vm.max_map_count: '262144'\n"
MERGED = ("CI_PIPELINE_SOURCE=push", "CI_COMMIT_BRANCH=main")
SCHEDULED = ("CI_PIPELINE_SOURCE=schedule", "CI_COMMIT_BRANCH=main")
PATCH_FILE = "patches/worker/70-own.yaml"
SECRET_PATCH = 'machine:\n  sysctls:\n    vm.own: {{ secret("own") | flow }}\n'


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """A checkout as a CI job has it, with its cluster deployed."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("pipelines"))
    shutil.copytree(CHECKOUT / "pipelines", rehearsal.project / "pipelines")
    (rehearsal.project / ".venv").symlink_to(sys.prefix)
    shutil.rmtree(rehearsal.project / "patches/node")  # These belong to another stack.
    rehearsal.patch("worker/71-secret.yaml.j2", SECRET_PATCH)
    with rehearsal.deployed():
        yield rehearsal


EXPOSED: list[tuple[str, bytes]] = []
"""What the jobs have printed, stored as artifacts or sent to the Git host."""


def run_job(
    lab: Rehearsal, folder: Path, *arguments: str, host: str = "github"
) -> tuple[subprocess.CompletedProcess[str], dict[str, Any]]:
    """Run a job in the lab. Return its result, and the comments and issues that it wrote."""
    runner = f"cd {lab.project} && PYTHONPATH={CHECKOUT} exec {sys.executable} -m tests.e2e.support.pipeline"
    command = f"{runner} {folder / 'texts.json'} {host} {shlex.join(arguments)}"
    result = lab.execute("sh", "-c", command)
    texts = (folder / "texts.json").read_text()
    EXPOSED.extend([("logs", (result.stdout + result.stderr).encode()), ("comments", texts.encode())])
    return result, json.loads(texts)


def backend_files(lab: Rehearsal) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in (lab.run.folder / "state").rglob("*") if path.is_file()}


def test_merge_request_is_applied_and_drift_is_reported_without_exposing_a_secret(
    lab: Rehearsal, tmp_path: Path
) -> None:
    or_skip(gitlab_ci_local)
    secrets = secrets_of(lab)
    assert_merge_request_gets_one_comment_and_merge_applies_the_plan(lab, tmp_path)
    assert_drift_job_opens_an_issue(lab, secrets, tmp_path)
    assert_no_artifact_contains_a_secret(lab, secrets)


def assert_merge_request_gets_one_comment_and_merge_applies_the_plan(lab: Rehearsal, tmp_path: Path) -> None:
    lab.pulumi("config", "set", "--secret", "own", token_hex(16))
    checkout = lab.project
    shutil.copy(CHECKOUT / ".gitignore", checkout)
    target = f"CI_MERGE_REQUEST_DIFF_BASE_SHA={gitlab.clone(checkout)}"
    gitlab.git(checkout, "checkout", "-b", "request")
    (checkout / PATCH_FILE).write_text(SYSCTL_PATCH)
    gitlab.commit(checkout)
    result, texts = run_job(lab, tmp_path, target, "files", host="gitlab")
    assert (result.returncode, texts) == (0, {}), result.stdout + result.stderr
    assert "+ machine.sysctls" in result.stdout
    rendered = (checkout / "out/lab/lab-worker-01/final.yaml").read_bytes()
    assert b"vm.max_map_count" in rendered
    EXPOSED.append(("final.yaml", rendered))

    (checkout / "__main__.py").write_text("raise SystemExit('the program of the request')")
    (checkout / ".gitattributes").write_text(f"{PATCH_FILE} export-ignore\npipelines/run eol=crlf\n")
    with (checkout / "Pulumi.lab.yaml").open("a") as stack_file:
        stack_file.write("# Any change makes the job rewrite this file.\n")
    (checkout / "cli/patches").mkdir(parents=True)
    (checkout / "cli/patches/main.py").write_text("raise SystemExit('another program of the request')")
    gitlab.commit(checkout)
    gitlab.git(checkout, "checkout", "main")
    (checkout / "merged-later").touch()
    gitlab.commit(checkout)
    (checkout / "pipelines/run").unlink()  # so that the request's attributes apply, as in a fresh clone
    gitlab.git(checkout, "checkout", "--force", "request")
    result, texts = run_job(lab, tmp_path, target, "preview: [--all]", host="gitlab")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "the program of the request" not in (lab.project / "__main__.py").read_text()
    assert (lab.project / "merged-later").exists() and not (lab.project / "cli").exists()
    assert (lab.project / PATCH_FILE).read_text() == SYSCTL_PATCH
    ((comment,),) = texts.values()
    assert comment["body"].startswith(
        "<!-- talos-stacks preview all stacks -->\n### `all stacks`: changes to 1 stack\n"
    )
    assert f"lab (2 nodes)  {PATCH_FILE}:3`" in comment["body"]
    assert 'machine.sysctls["vm.own"] (secret): changed' in comment["body"]

    gitlab.commit(checkout)
    gitlab.git(checkout, "checkout", "-B", "main")
    before, state = len(lab.journal()), backend_files(lab)
    result, _ = run_job(lab, tmp_path, *MERGED, "plan: [--all]", host="gitlab")
    assert result.returncode == 0, result.stdout + result.stderr
    assert state and backend_files(lab) == state, "the plan job must work with read-only access"
    plan = lab.project / "plan-lab.json"
    steps = json.loads(plan.read_text())["resourcePlans"]
    assert [
        plan_entry["steps"] for urn, plan_entry in steps.items() if urn.endswith("ConfigurationApply::lab-worker-01")
    ] == [["update"]]
    EXPOSED.append((plan.name, plan.read_bytes()))
    result, _ = run_job(lab, tmp_path, *MERGED, "apply: [--all]", host="gitlab")
    assert result.returncode == 0, result.stdout + result.stderr
    changed = {entry["machine"] for entry in lab.journal()[before:] if entry["event"] == "configuration"}
    assert changed == {"lab-worker-01", "lab-worker-02"}


def assert_drift_job_opens_an_issue(lab: Rehearsal, secrets: dict[bytes, str], tmp_path: Path) -> None:
    result, texts = run_job(lab, tmp_path, *SCHEDULED, "drift: [--all]", host="gitlab")
    assert (result.returncode, texts) == (0, {}), result.stdout + result.stderr
    text = lab.configurations()["lab-worker-01"].replace("SeccompProfileEnabled: true", "SeccompProfileEnabled: false")
    secrets |= dict.fromkeys(fragments(manual_secret := token_hex(16)), "a secret that was applied manually")
    text = text.replace(lab.pulumi("config", "get", "own").strip(), manual_secret)
    text = text.replace(f"/kubelet:{KUBERNETES}", f"/kubelet:{PREVIOUS_KUBERNETES}")
    lab.call(apply_configs, lab.talosconfig(), {lab.node("lab-worker-01")["address"]: text})
    result, texts = run_job(lab, tmp_path, "drift", "lab")
    assert result.returncode == 0, result.stdout + result.stderr
    ((issue,),) = texts.values()
    assert issue["title"] == "Drift of lab" and "### lab: changes to 1 node\n" in issue["body"]
    kubelet = "ghcr.io/siderolabs/kubelet"
    assert f"`{kubelet}:{PREVIOUS_KUBERNETES} -> {kubelet}:{KUBERNETES}: lab-worker-01`" in issue["body"]
    assert "`~ KubeletConfig:defaultRuntimeSeccompProfileEnabled: false -> true`" in issue["body"]
    assert 'machine.sysctls["vm.own"] (secret): changed' in issue["body"]


def assert_no_artifact_contains_a_secret(lab: Rehearsal, secrets: dict[bytes, str]) -> None:
    stack = read("lab", lab.project)
    page = html_summary.write(lab.run, stack, html_summary.RehearsalInputs.of(stack, "HEAD"), Outcome(Kind.CHANGE))
    assert page is not None
    exposed = [*EXPOSED, *((path.name, path.read_bytes()) for path in (page, *lab.project.glob("*.md")))]
    assert {"rehearsal-lab.html", "drift.md", "logs", "comments"} <= {name for name, _ in exposed}
    assert leaks(secrets | secrets_of(lab), exposed) == []
