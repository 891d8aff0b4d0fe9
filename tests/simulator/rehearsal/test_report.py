"""The summary that is printed after a rehearsal."""

import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.rehearsal import report
from talos_stacks.simulator.rehearsal.narrative import Kind, Outcome
from talos_stacks.simulator.run import Run
from tests.docs.outputs import assert_documented
from tests.simulator.recorded import FAILURE, JOURNAL, KUBERNETES, NEXT_STEP, TALOS, change, lab_with
from tests.terminal import layout_problems, on_terminal

PROGRAM = Path(sys.executable).with_name("talos-stacks")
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
    assert "To use the credentials" not in text


def suggested_commands(text: str) -> list[list[str]]:
    lines = text.partition("Next:\n")[2].partition("\n\n")[0].splitlines()
    return [words for line in lines if (words := shlex.split(line, comments=True))]


@pytest.mark.parametrize("on_path", [(), ("talos-stacks",)], ids=["not on PATH", "another on PATH"])
@pytest.mark.parametrize("folder", [PROGRAM.parents[2], PROGRAM.parent], ids=["checkout", "beside the program"])
def test_suggested_commands_start_this_installation(
    summary: Any, monkeypatch: pytest.MonkeyPatch, on_path: tuple[str, ...], folder: Path
) -> None:
    monkeypatch.chdir(folder)
    commands = suggested_commands(summary(*on_path))
    assert [words[2] for words in commands] == ["run", "status", "shell", "down"]
    for program, *_ in commands:
        assert PROGRAM.samefile(shutil.which(program) or "")


def test_suggested_commands_have_no_path_if_the_shell_finds_them(summary: Any, tmp_path: Path) -> None:
    (tmp_path / "talos-stacks").symlink_to(PROGRAM)
    assert {words[0] for words in suggested_commands(summary())} == {"talos-stacks"}


def test_failure_says_how_to_put_the_command_on_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    run = lab_with(tmp_path, JOURNAL)
    outcome = change(FAILURE, "the installer failed")
    export = report.summary(run, outcome).partition("First run: ")[2].splitlines()[0]
    subprocess.run(["/bin/sh", "-c", f"{export}; command -v talos-stacks"], check=True, capture_output=True)
    (tmp_path / "talos-stacks").touch(mode=0o755)
    assert "First run" not in report.summary(run, outcome)


def test_summary_suggests_an_alternative_to_a_missing_client(summary: Any) -> None:
    text = summary("kubectl")
    assert "a shell with pulumi, talos-stacks and kubectl\n" in text
    assert "To use the credentials above, install talosctl." in text
    assert " lab run --stack lab -- talos-stacks status --stack lab\n" in text


def test_summary_without_clients_lists_only_the_lab_commands(summary: Any) -> None:
    text = summary()
    assert "a shell with pulumi and talos-stacks\n" in text
    assert "To use the credentials above, install talosctl and kubectl." in text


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
    assert_documented("rehearsal-summary", report.summary(run, change(TALOS)))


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


def test_color_terminal_gets_a_bold_table_header(summary, monkeypatch):
    monkeypatch.setattr("talos_stacks.core.console.terminal.supports_color", lambda _: True)
    text = summary()
    assert "\x1b[1mNAME" in text and "?[" not in text


@pytest.mark.usefixtures("summary")
def test_change_does_not_claim_to_have_brought_the_cluster_up(tmp_path):
    text = report.summary(lab_with(tmp_path, JOURNAL[:KUBERNETES]), change(TALOS))
    assert "and the lab is still running. Next:" in text and "is up after" not in text


@pytest.mark.usefixtures("summary")
@pytest.mark.parametrize("outcome", [change(TALOS), Outcome(Kind.CREATION, reason="the stack's files do not differ")])
def test_summary_fits_a_terminal(outcome, tmp_path):
    run = lab_with(tmp_path, JOURNAL[:KUBERNETES])
    with on_terminal() as screen:
        sys.stdout.write(report.summary(run, outcome))
    assert "Next:" in screen.text and layout_problems(screen.text) == []
