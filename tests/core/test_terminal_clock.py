"""The clock that a terminal shows while a command is silent."""

import ast
import io
import os
import threading
from types import SimpleNamespace

import pytest

from talos_stacks.core.console import entrypoint, terminal_clock
from tests.checkout import ROOT

ERASE = "\r\x1b[K"
WITHOUT_PAUSE = {
    "engine/tools/language_host.py": "Pulumi starts it, without a clock",
    "engine/engine.py": "the program and the provider have no clock, and port_access pauses it",
    "project/install_packages.py": "it imports only the standard library, so its caller pauses",
}


class Screen(io.StringIO):
    """A terminal for both streams. Time passes and the clock ticks only in ``wait``."""

    now = 0.0

    def __init__(self, descriptor):
        super().__init__()
        self.fileno = lambda: descriptor

    def isatty(self):
        return True

    def wait(self, seconds):
        self.now += seconds
        terminal_clock._clock.tick()
        return 0


@pytest.fixture
def screen(monkeypatch):
    with open(os.devnull) as device:  # noqa: PTH123
        screen = Screen(device.fileno())
        monkeypatch.setenv("TERM", "xterm")
        monkeypatch.setattr(terminal_clock, "sys", SimpleNamespace(stdout=screen, stderr=screen))
        monkeypatch.setattr(terminal_clock, "time", SimpleNamespace(monotonic=lambda: screen.now))
        monkeypatch.setattr(terminal_clock, "_TICK_SECONDS", 3600)
        monkeypatch.setattr(terminal_clock, "_clock", terminal_clock._Clock())
        yield screen


def clock(seconds):
    return f"{ERASE}    still working after {seconds} s\r"


def test_silence_shows_a_clock_that_the_next_output_erases(screen):
    with terminal_clock.running():
        screen.wait(1)
        terminal_clock.sys.stdout.write("==> previewing\n")
        for _ in range(3):
            screen.wait(1)
        terminal_clock.sys.stderr.write("done\n")
        screen.wait(5)
    assert screen.getvalue() == f"==> previewing\n{clock(2)}{clock(3)}{ERASE}done\n{clock(5)}{ERASE}"


def test_every_command_has_the_clock(screen, monkeypatch):
    monkeypatch.setattr(entrypoint, "tune_garbage_collector", lambda: None)
    assert entrypoint.run(lambda: lambda: screen.wait(4)) == 0
    assert screen.getvalue() == clock(4) + ERASE


def test_thread_of_the_clock_ticks_by_itself(screen, monkeypatch):
    has_ticked = threading.Event()
    monkeypatch.setattr(terminal_clock, "_TICK_SECONDS", 0.001)
    monkeypatch.setattr(terminal_clock._clock, "tick", has_ticked.set)
    with terminal_clock.running():
        assert has_ticked.wait(60)


def test_question_stays_and_the_clock_starts_again_at_its_answer(screen):
    terminal_clock.sys.stdin = SimpleNamespace(readline=lambda: screen.wait(60) or "y\n")
    with terminal_clock.running():
        terminal_clock.sys.stderr.write("Continue? ")
        screen.wait(10)
        assert terminal_clock.read_answer() == "y\n"
        screen.wait(2)
    assert screen.getvalue() == f"Continue? {clock(2)}{ERASE}"


def test_pause_leaves_neither_a_line_nor_a_thread(screen):
    with terminal_clock.running():
        thread, _ = terminal_clock._clock._ticker
        screen.wait(2)
        with terminal_clock.paused():
            screen.wait(10)
            assert not thread.is_alive() and screen.getvalue() == clock(2) + ERASE


@pytest.mark.parametrize("place", ["log", "dumb terminal", "pipe to a pager", "background job"])
def test_clock_is_not_shown_elsewhere(place, screen, monkeypatch):
    reader, writer = os.pipe()
    if place == "log":
        screen.isatty = lambda: False
    elif place == "dumb terminal":
        monkeypatch.setenv("TERM", "dumb")
    elif place == "pipe to a pager":
        terminal_clock.sys.stdout = SimpleNamespace(fileno=lambda: writer, isatty=lambda: False)
    else:
        monkeypatch.setattr(os, "tcgetpgrp", lambda _: os.getpgrp() + 1)
    terminal_clock._clock.terminal = screen
    with open(reader), open(writer, "w"), terminal_clock.running():  # noqa: PTH123
        screen.wait(10)
    assert screen.getvalue() == ""


def uses_terminal(node):
    if not isinstance(node, ast.Call):
        return False
    name, options = ast.unparse(node.func), {keyword.arg for keyword in node.keywords}
    if name in ("subprocess.run", "subprocess.Popen"):
        return not ("capture_output" in options or {"stdout", "stderr"} <= options)
    return name in ("input", "getpass.getpass", "os.execv") or name.startswith("sys.stdin.read")


def test_code_that_gives_the_terminal_away_pauses_the_clock():
    package, forgotten = ROOT / "talos_stacks", set()
    for path in package.rglob("*.py"):
        text = path.read_text()
        may_use = any(word in text for word in ("subprocess.", "sys.stdin.", "getpass(", "os.execv(", " input("))
        if may_use and "paused()" not in text and any(map(uses_terminal, ast.walk(ast.parse(text)))):
            forgotten.add(path.relative_to(package).as_posix())
    assert forgotten == WITHOUT_PAUSE.keys()
