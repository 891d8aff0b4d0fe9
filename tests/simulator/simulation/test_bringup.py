"""A rehearsal's report stays correct if files change or the lab is stopped while it runs."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator import bringup, control, html_summary, lifecycle
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read
from tests.simulator.simulation.conftest import PROJECT, STACK


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A project for which validation, the lab's start and ``pulumi up`` are stubbed out."""
    (tmp_path / "patches").mkdir()
    (tmp_path / "Pulumi.yaml").write_text(PROJECT)
    (tmp_path / "Pulumi.trial.yaml").write_text(STACK)
    for module, name in ((bringup, "check"), (lifecycle, "check_platform"), (lifecycle, "start")):
        monkeypatch.setattr(module, name, lambda *_: None)
    monkeypatch.setattr(bringup, "execute", lambda *_: 0)
    return tmp_path


def test_report_shows_the_stack_file_as_rehearsed(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stack = read("trial", project)
    inputs = html_summary.RehearsalInputs.of(stack)

    def edit(*_: Any) -> int:
        assert inputs.drawing.result().value
        (project / "Pulumi.trial.yaml").write_text("nothing that can be drawn")
        return 1

    monkeypatch.setattr(html_summary.RehearsalInputs, "of", lambda _: inputs)
    monkeypatch.setattr(bringup, "execute", edit)
    monkeypatch.setattr(control, "status", lambda **_: {"violations": [], "machines": [], "faults": {}})
    monkeypatch.setattr(bringup, "failure_hint", lambda _: "")
    run = Run("trial", project)
    run.folder.mkdir()
    run.journal.touch()
    bringup.up(run, stack, print)
    page = (project / "out/rehearsal-trial.html").read_text()
    assert "192.168.7.11" in page
    assert "The comparison with HEAD failed: HEAD is not a revision of" in page


def test_lab_stopped_after_the_update_is_reported(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert bringup.up(Run("trial", project), read("trial", project), print) == 1
    assert capsys.readouterr().out.endswith("\nThe lab was stopped during the rehearsal.\n")
