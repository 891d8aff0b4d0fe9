"""The progress view, in a pipe and on terminals of several sizes."""

import io
import json
import os
import re
from pathlib import Path

import pytest

from talos_stacks.simulator.rehearsal.progress import View, follow
from talos_stacks.simulator.rehearsal.progress.plain import PlainDisplay
from talos_stacks.simulator.rehearsal.replay import History
from tests.simulator.recorded import FAILURE, JOURNAL, KUBERNETES, TALOS, continued, engine_lines, lab_with

UPGRADED = "drained, installed v1.13.10, rebooted, joined Kubernetes"


class Terminal(io.TextIOBase):
    """An ASCII terminal that applies the view's control sequences. ``rows`` includes those that have scrolled away."""

    encoding = "ascii"

    def __init__(self, monkeypatch: pytest.MonkeyPatch, columns: int, lines: int) -> None:
        self.rows: list[str] = []
        self._lines = lines
        monkeypatch.setenv("TERM", "xterm")
        monkeypatch.setenv("NO_COLOR", "1")
        monkeypatch.setattr(os, "get_terminal_size", lambda _: os.terminal_size((columns, lines)))

    def isatty(self) -> bool:
        return True

    def fileno(self) -> int:
        return 1

    def write(self, text: str) -> int:
        drawn = re.fullmatch(r"\r(?:\x1b\[(\d+)A)?\x1b\[J([^\x1b]*)\x1b\[\?7l([^\x1b]*)\x1b\[\?7h", text)
        assert drawn and text.isascii(), text
        up = int(drawn[1] or 0)
        assert up < self._lines, "the cursor cannot reach rows that have scrolled away"
        self.rows[len(self.rows) - up :] = (drawn[2] + drawn[3]).splitlines()
        return len(text)


def printed(capsys: pytest.CaptureFixture[str]) -> list[str]:
    return [re.sub(r"^ +\d+:\d\d  ", "", line) for line in capsys.readouterr().out.splitlines()]


def test_pipe_gets_one_line_for_each_upgraded_node(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with follow(lab_with(tmp_path, JOURNAL[:KUBERNETES]), "==> title", start=TALOS):
        pass
    names = ("controlplane-02", "controlplane-03", "controlplane-01", "worker-01", "worker-02")
    assert printed(capsys) == ["==> title", *(f"lab-{name:15}  {UPGRADED}" for name in names)]


@pytest.mark.parametrize(("start", "end"), [(0, TALOS), (KUBERNETES, FAILURE)])
def test_other_updates_take_few_lines(start: int, end: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with follow(lab_with(tmp_path, JOURNAL[:end]), "==> title", start=start):
        pass
    assert 6 <= len(printed(capsys)) <= 17


def test_interruption_shows_the_unfinished_step(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run = lab_with(tmp_path, continued((1, "worker-01", "node-cordoned"), (2, "worker-01", "reboot")))
    with pytest.raises(KeyboardInterrupt), follow(run, "==> title", start=TALOS):
        raise KeyboardInterrupt
    assert printed(capsys)[1].split(maxsplit=1) == ["lab-worker-01", "drained, still booting"]


@pytest.mark.parametrize(("options", "count"), [({}, 3), ({"brief": True}, 1), ({"verbose": True}, 91)])
def test_options_select_how_much_is_printed(
    options: dict[str, bool], count: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with follow(lab_with(tmp_path, JOURNAL), "==> title", start=FAILURE, **options) as view:
        for line in engine_lines("failure"):
            view.engine_line(line)
    assert len(printed(capsys)) == count
    assert len(view.errors) == len(view.warnings) == 1


def test_long_silence_prints_what_pulumi_waits_for() -> None:
    display = PlainDisplay(stream := io.StringIO(), brief=True)
    for elapsed in (59, 60, 61):
        display.refresh(History(), "w1: still waiting", elapsed)
    assert stream.getvalue() == "   1:00  w1: still waiting\n"


@pytest.mark.parametrize(("columns", "lines"), [(120, 40), (40, 7), (24, 2)])
def test_live_table_fits_and_leaves_only_the_result(
    columns: int, lines: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    terminal, run = Terminal(monkeypatch, columns, lines), lab_with(tmp_path, JOURNAL[:TALOS])
    view = View(run, terminal, start=TALOS, verbose=False, brief=False)
    view.engine_line("warning: caf\u00e9 \x1b[31m")
    for entry in JOURNAL[TALOS:KUBERNETES]:
        with run.journal.open("a") as file:
            file.write(f"{json.dumps(entry)}\n")
        view.refresh()
        assert max(map(len, terminal.rows[1:])) < columns
        if entry["event"] == "reboot" and lines > 2:
            assert any(re.search(rf"{entry['machine'][-9:]} +booting", row) for row in terminal.rows)
    view.refresh(is_last=True)
    assert terminal.rows[0] == "warning: caf? ?[31m"
    assert [row.split(maxsplit=2)[1:] for row in terminal.rows[1:]] == [["running", f"{UPGRADED}, configured"]] * 5
