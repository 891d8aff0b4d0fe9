"""The view for terminals: a table with one row for each node, which is redrawn in place."""

import contextlib
import os
from collections.abc import Sequence
from typing import IO

from talos_stacks.cli.output.html_report import format_duration
from talos_stacks.cli.output.progress.rows import Row
from talos_stacks.cli.output.terminal import colorize, printable

_NO_WRAP, _WRAP, _ERASE_BELOW = "\x1b[?7l", "\x1b[?7h", "\x1b[J"
_INDENT = "    "
_OTHER_ROWS = 4
"""The rows that are not for nodes: the title, the hidden nodes, the time and the cursor."""


class LiveDisplay:
    """Keeps the table below the printed lines. If ``brief``, the table disappears at the end.

    The terminal is in its normal mode after every write, so a killed or suspended process leaves nothing to restore.
    """

    def __init__(self, stream: IO[str], *, brief: bool) -> None:
        self._stream, self._brief = stream, brief
        self._frame: list[str] = []

    def print(self, line: str) -> None:
        """Print a line above the table."""
        self._draw(self._frame, above=f"{line}\n")

    def observe(self, text: str, elapsed: float) -> None:
        """Do nothing, because the next refresh shows the node's new state."""

    def refresh(self, rows: Sequence[Row], activity: str, elapsed: float) -> None:
        """Redraw the table so that it fits the terminal. Busy nodes get a row first."""
        columns, lines = self._size()
        by_urgency = sorted(rows, key=lambda row: (not row.current, not row.unfinished, -row.since))
        shown = sorted(by_urgency[: max(lines - _OTHER_ROWS, 0)], key=lambda row: row.name)
        name_width = min(max((len(row.name) for row in shown), default=0), columns // 2)
        cells = [(_cut_start(row.name, name_width).ljust(name_width), *_describe(row, elapsed)) for row in shown]
        table = [(f"{name}  {text}", color) for name, text, color in cells]
        if hidden := len(rows) - len(shown):
            table.append((f"{hidden} more", "dim"))
        table.append((f"{format_duration(elapsed)}  {'' if any(row.current for row in rows) else activity}", "dim"))
        frame = [self._cell(_cut_end(f"{_INDENT}{text}".rstrip(), columns - 1), color) for text, color in table]
        frame = frame[-max(lines - 1, 1) :]
        if frame != self._frame:
            self._draw(frame)

    def finish(self, rows: Sequence[Row]) -> None:
        """Replace the table with the finished steps of each node."""
        changed = [] if self._brief else sorted((row for row in rows if row.done), key=lambda row: row.name)
        width = max((len(row.name) for row in changed), default=0)
        table = "".join(f"{_INDENT}{row.name:{width}}  {', '.join(row.done)}\n" for row in changed)
        self._draw([], above=printable(table, self._stream))

    def _cell(self, text: str, color: str) -> str:
        return colorize(printable(text, self._stream), color, self._stream)

    def _size(self) -> tuple[int, int]:
        """Return the terminal's columns and lines. Some terminals report zero."""
        columns = lines = 0
        with contextlib.suppress(OSError):
            columns, lines = os.get_terminal_size(self._stream.fileno())
        return columns or 80, lines or 24

    def _draw(self, frame: list[str], above: str = "") -> None:
        """Replace the frame. Its lines must not wrap, even with wide characters, or it could not be erased."""
        up = f"\x1b[{len(self._frame)}A" if self._frame else ""
        rows = "".join(f"{row}\n" for row in frame)
        self._stream.write(f"\r{up}{_ERASE_BELOW}{above}{_NO_WRAP}{rows}{_WRAP}")
        self._stream.flush()
        self._frame = frame


def _describe(row: Row, elapsed: float) -> tuple[str, str]:
    """Return the text and the color of a row."""
    if row.current:
        step = next((f"{step.running}: " for step in row.running.values() if row.activity), "")
        return f"{format_duration(elapsed - row.since)}  {step}{row.wait}", "yellow"  # a long text is cut at its end
    if row.unfinished:
        return f"stopped while {row.unfinished}", "red"
    return ", ".join([*row.done, "queued"] if row.running else row.done), "dim" if row.running else "green"


def _cut_start(text: str, width: int) -> str:
    return text if len(text) <= width else f"...{text[len(text) - width + 3 :]}"


def _cut_end(text: str, width: int) -> str:
    return text if len(text) <= width else f"{text[: max(width - 3, 0)]}..."
