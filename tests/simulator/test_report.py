"""The summary that is printed after a rehearsal."""

import subprocess
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.rehearsal import report
from talos_stacks.simulator.rehearsal.outcome import Kind, Outcome
from talos_stacks.simulator.run import Run
from tests.simulator.recorded import FAILURE, JOURNAL, KUBERNETES, NEXT_STEP, TALOS, change, lab_with

MACHINE: dict[str, Any] = {"name": "cp-1", "address": "127.0.0.1", "stage": "running", "role": "controlplane"}


@pytest.fixture
def summary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(
        control, "list_machines", lambda **_: [MACHINE | {"talos": "v1.13.9", "etcd": None, "vips": []}]
    )
    monkeypatch.setenv("PATH", str(tmp_path))

    def with_programs(*names: str) -> str:
        for name in names:
            (tmp_path / name).touch(mode=0o755)
        return report.summary(Run("lab", tmp_path / "runs"), Outcome(Kind.CREATION))

    return with_programs


def test_summary_lists_installed_clients(summary: Any) -> None:
    text = summary("talosctl", "kubectl")
    assert "a shell with pulumi, talos-stacks, talosctl and kubectl\n" in text
    assert "Not on PATH" not in text


def test_summary_says_how_to_put_the_command_on_path(summary: Any) -> None:
    export = summary().partition("First run: ")[2].splitlines()[0]
    subprocess.run(["/bin/sh", "-c", f"{export}; command -v talos-stacks"], check=True, capture_output=True)
    assert "First run" not in summary("talos-stacks")


def test_summary_suggests_an_alternative_to_a_missing_client(summary: Any) -> None:
    text = summary("kubectl")
    assert "a shell with pulumi, talos-stacks and kubectl\n" in text
    assert "Not on PATH: talosctl, for use with the credentials above. In the lab's shell, try instead:\n" in text
    assert "\n  talos-stacks diff --stack lab" in text


def test_summary_without_clients_lists_only_the_lab_commands(summary: Any) -> None:
    text = summary()
    assert "a shell with pulumi and talos-stacks\n" in text
    assert "Not on PATH: talosctl and kubectl, for use" in text


@pytest.mark.usefixtures("summary")
def test_summary_of_a_change_has_its_figures(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    run = lab_with(tmp_path, JOURNAL[:KUBERNETES])
    run.engine_log.touch()
    assert report.summary(run, change(TALOS)).splitlines()[5:13] == [
        "  order            lab-controlplane-02, lab-controlplane-03,",
        "                   lab-controlplane-01, lab-worker-01, lab-worker-02",
        "  reboots          5",
        "  drains           5",
        "  lowest quorum    2 of 3 (etcd voters up; quorum kept)",
        "  longest API gap  16 s (simulated time; 1 gap)",
        "",
        f"Pulumi's log  {run.engine_log}",
    ]


@pytest.mark.usefixtures("summary")
def test_summary_of_a_creation_says_so(tmp_path: Path) -> None:
    text = report.summary(lab_with(tmp_path, JOURNAL[:TALOS]), Outcome(Kind.CREATION))
    assert "only created a cluster of 5 nodes: no change was rehearsed." in text and "reboots" not in text


def test_failure_ends_with_cause_and_next_step(tmp_path: Path) -> None:
    text = report.summary(lab_with(tmp_path, JOURNAL), change(FAILURE, "the installer failed; fix it"))
    assert text.splitlines()[-3:] == [
        "The change from main (1a2b3c4) failed.",
        "error: the installer failed; fix it",
        NEXT_STEP,
    ]
    assert "is up after" not in text
