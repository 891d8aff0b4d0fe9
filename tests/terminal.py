"""Run commands on a color terminal of 80 columns, and find what would look wrong there."""

import os
import pty
import re
import sys
import termios
import threading
from contextlib import contextmanager, suppress

import pytest

COLUMNS = 80
ENVIRONMENT = {"TERM": "xterm-256color", "NO_COLOR": "", "COLUMNS": "", "CI": ""}
"""The variables of a user at a color terminal."""
_ESCAPE_CODE = re.compile(r"\x1b\[\??[0-9;]*[A-Za-z]")
_COLOR = re.compile(r"\x1b\[([0-9;]*)m")
_REMNANT = re.compile(r"\x1b|\[[0-9]+(?:;[0-9]+)*m|\?\[[0-9;?]")
"""What is left of an escape code that was cut, or whose first character was replaced."""
_ERASE_LINE, _CURSOR_UP = "\x1b[2K", "\x1b[1A"
_PATH = re.compile(r"(?<!\S)(?:/\S+|(?=\S{40})\S*/\S+)")
"""An absolute path, or a long relative one or URL."""
_COMMAND = re.compile(r"^ *\(?`[^`]*`\S*$|(?:^ *|: |  )(?:\S*/)?talos-stacks (?: ?\S)+$")
"""A command in backticks that fills a line, or one without them that ends a line."""
_SETTING = re.compile(r" +\w+: \{ .* \}")
"""A line of YAML to paste into a stack file."""


class Screen:
    """A pseudo-terminal. Give ``device`` to a process; ``text`` is all that it has printed so far."""

    def __init__(self):
        self._controller, self.device = pty.openpty()
        termios.tcsetwinsize(self.device, (50, COLUMNS))
        self._chunks = []
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        with suppress(OSError):  # Linux reports in this way that every process has closed the device
            while chunk := os.read(self._controller, 65536):
                self._chunks.append(chunk)

    @property
    def text(self):
        return b"".join(self._chunks).decode(errors="replace").replace("\r\n", "\n")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Read the rest of the output."""
        os.close(self.device)
        self._reader.join()
        os.close(self._controller)


@contextmanager
def on_terminal():
    """Connect stdout and stderr of this process to a ``Screen``, whose text is complete after the block."""
    with (
        Screen() as screen,
        open(screen.device, "w", encoding="utf-8", closefd=False) as stream,
        pytest.MonkeyPatch.context() as patch,
    ):
        for name in ("stdout", "stderr", "__stdout__"):
            patch.setattr(sys, name, stream)
        for name, value in ENVIRONMENT.items():
            patch.setenv(name, value)
        yield screen


def plain(text):
    """Return a terminal's text without escape codes, and with a line for each frame of a redrawn one."""
    return _ESCAPE_CODE.sub("", text).replace("\r", "\n")


def final_text(text):
    """Return what stays on the terminal: no escape codes, no frame of the progress table, and no overwritten line."""
    lines = [""]
    for part in re.split(f"(\n|{re.escape(_ERASE_LINE)}|{re.escape(_CURSOR_UP)})", text):
        if part == "\n":
            lines.append("")
        elif part == _CURSOR_UP:
            lines.pop()
        else:
            lines[-1] = "" if part == _ERASE_LINE else lines[-1] + part
    return re.sub(r"(?m)^.*\r", "", _ESCAPE_CODE.sub("", "\n".join(lines)))


def layout_problems(text):
    """Return the lines that have a broken escape code, or that are too wide apart from what the user pastes."""
    problems = [f"broken escape code: {line!r}" for line in plain(text).splitlines() if _REMNANT.search(line)]
    if _COLOR.findall(text)[-1:] not in ([], [""], ["0"]):
        problems.append("the last color is never reset")
    for line in plain(text).splitlines():
        if len(_PATH.sub("", _COMMAND.sub("", line)).rstrip()) > COLUMNS and not _SETTING.fullmatch(line):
            problems.append(f"{len(line)} columns: {line}")
    return list(dict.fromkeys(problems))
