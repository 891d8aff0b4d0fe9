"""What a rehearsal says at its end, and of what: files may be edited meanwhile, and the lab be ended."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator import bringup, control, lifecycle
from talos_stacks.simulator import html_summary as summing_up
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read
from tests.simulator.simulation.conftest import PROJECT, STACK


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A project whose lab is up at once, and whose program does nothing."""
    (tmp_path / "patches").mkdir()
    (tmp_path / "Pulumi.yaml").write_text(PROJECT)
    (tmp_path / "Pulumi.trial.yaml").write_text(STACK)
    for module, name in ((bringup, "check"), (lifecycle, "check_platform"), (lifecycle, "start")):
        monkeypatch.setattr(module, name, lambda *_: None)
    monkeypatch.setattr(bringup, "execute", lambda *_: 0)
    return tmp_path


def test_the_page_shows_the_stack_file_that_was_rehearsed(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stack = read("trial", project)
    subject = summing_up.Subject.of(stack)

    def edit(*_: Any) -> int:
        assert subject.drawing.result().value
        (project / "Pulumi.trial.yaml").write_text("nothing that can be drawn")
        return 1

    monkeypatch.setattr(summing_up.Subject, "of", lambda _: subject)
    monkeypatch.setattr(bringup, "execute", edit)
    monkeypatch.setattr(control, "status", lambda **_: {"violations": [], "machines": [], "faults": {}})
    monkeypatch.setattr(bringup, "what_next", lambda _: "")
    run = Run("trial", project)
    run.folder.mkdir()
    run.journal.touch()
    bringup.up(run, stack, print)
    page = (project / "out/rehearsal-trial.html").read_text()
    assert "192.168.7.11" in page
    assert "The comparison with HEAD failed: HEAD is not a revision of" in page


def test_a_lab_that_is_ended_after_the_program_says_so(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert bringup.up(Run("trial", project), read("trial", project), print) == 1
    assert capsys.readouterr().out.endswith("\nThe lab of trial was ended in the meantime.\n")
