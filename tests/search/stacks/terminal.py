"""Run a command in a terminal, as an operator who agrees to every question."""

import os
import pty
import re
import select
import signal
import subprocess
import termios
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

_QUESTION = re.compile(r"(?:\[y/N\]|Type (\S+) to continue:) $")
_LONGEST_RUN = 300.0
"""Seconds after which a command counts as hung."""
_POLL_INTERVAL = 20
"""The most milliseconds between two calls of a watcher."""

Watcher = Callable[[subprocess.Popen, str], None]
"""Gets the running command, and its output so far."""


@dataclass(frozen=True)
class Transcript:
    """What a command has printed. ``shown`` is the part before the last answer, and ``code`` is None if it hung."""

    output: str
    shown: str
    code: int | None


def converse(
    command: Sequence[str],
    folder: Path,
    environment: Mapping[str, str],
    before_answer: Callable[[], None],
    meanwhile: Watcher,
) -> Transcript:
    """Run a command to its end. ``before_answer`` is called while its first question waits."""
    terminal, device = pty.openpty()
    termios.tcsetwinsize(device, (50, 1000))  # no name is wrapped
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
    with subprocess.Popen(command, cwd=folder, env=environment, start_new_session=True, **streams) as process:
        os.close(device)
        try:
            return _answer_questions(process, terminal, before_answer, meanwhile)
        finally:
            os.close(terminal)
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def _answer_questions(
    process: subprocess.Popen, terminal: int, before_answer: Callable[[], None], meanwhile: Watcher
) -> Transcript:
    output = shown = ""
    deadline = time.monotonic() + _LONGEST_RUN
    poll = select.poll()
    poll.register(terminal, select.POLLIN)
    while time.monotonic() < deadline:
        meanwhile(process, output)
        if not poll.poll(_POLL_INTERVAL):
            continue
        try:
            output += os.read(terminal, 65536).decode(errors="replace").replace("\r", "")
        except OSError:  # every process has closed the terminal
            return Transcript(output, shown, process.wait())
        if question := _QUESTION.search(output, len(shown)):
            if not shown:
                before_answer()
            shown = output
            os.write(terminal, f"{question[1] or 'y'}\n".encode())
    return Transcript(output, shown, None)
