"""The view for terminals: a table with one row for each node, which is redrawn in place."""

import textwrap
from collections.abc import Sequence
from typing import IO

from talos_stacks.cli.output.html_report import format_duration
from talos_stacks.cli.output.progress.rows import Row, name_width
from talos_stacks.cli.output.terminal import colorize, printable
from talos_stacks.core.console.hints import address_hints
from talos_stacks.core.console.wrapping import terminal_size, wrap

_NO_WRAP, _WRAP, _ERASE_BELOW = "\x1b[?7l", "\x1b[?7h", "\x1b[J"
_INDENT = "    "
_MIN_WIDTH = 16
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
        self._draw(self._frame, above=f"{address_hints(line)}\n")

    def observe(self, text: str, elapsed: float) -> None:
        """Do nothing, because the next refresh shows the node's new state."""

    def refresh(self, rows: Sequence[Row], activity: str, elapsed: float) -> None:
        """Redraw the table so that it fits the terminal. Busy nodes get their lines first."""
        columns, lines = terminal_size(self._stream)
        shown = _select(rows, elapsed, columns, lines - _OTHER_ROWS)
        frame = [self._cell(line, _color(row)) for row in rows for line in shown.get(row.name, ())]
        footer = _wrap(f"{len(rows) - len(shown)} more", columns, 1) if len(shown) < len(rows) else []
        status = f"{format_duration(elapsed)}  {'' if any(row.current for row in rows) else activity}"
        footer += _wrap(status, columns, max(lines - _OTHER_ROWS - len(frame), 0) + 1)
        frame += [self._cell(line, "dim") for line in footer]
        frame = frame[-max(lines - 1, 1) :]
        if frame != self._frame:
            self._draw(frame)

    def finish(self, rows: Sequence[Row]) -> None:
        """Replace the table with the finished steps of each node."""
        changed = [] if self._brief else [row for row in rows if row.done]
        width = name_width(row.name for row in changed)
        table = "".join(f"{_INDENT}{row.name:{width}}  {', '.join(row.done)}\n" for row in changed)
        self._draw([], above=wrap(printable(table), self._stream, hanging=len(_INDENT)))

    def _cell(self, text: str, color: str) -> str:
        return colorize(printable(text), color, self._stream)

    def _draw(self, frame: list[str], above: str = "") -> None:
        """Replace the frame. Its lines must not wrap, even with wide characters, or it could not be erased."""
        up = f"\x1b[{len(self._frame)}A" if self._frame else ""
        rows = "".join(f"{row}\n" for row in frame)
        self._stream.write(f"\r{up}{_ERASE_BELOW}{above}{_NO_WRAP}{rows}{_WRAP}")
        self._stream.flush()
        self._frame = frame


def _select(rows: Sequence[Row], elapsed: float, columns: int, free_lines: int) -> dict[str, list[str]]:
    """Return the lines of the most urgent rows, by name. A row is shown whole or not at all, except for the first."""
    width = min(name_width(row.name for row in rows), columns // 2)
    shown: dict[str, list[str]] = {}
    for row in sorted(rows, key=lambda row: (not row.current, not row.unfinished, not row.queued)):
        text = f"{_cut_start(row.name, columns // 2):{width}}  {_describe(row, elapsed)}"
        lines = _wrap(text, columns, None if shown else max(free_lines, 1))
        if len(lines) > free_lines:
            break
        shown[row.name] = lines
        free_lines -= len(lines)
    return shown


def _wrap(text: str, columns: int, max_lines: int | None) -> list[str]:
    """Wrap between words. Only a word that is longer than a line is broken, because the terminal would cut it off."""
    return textwrap.wrap(
        text,
        max(columns - 1, _MIN_WIDTH),
        initial_indent=_INDENT,
        subsequent_indent=_INDENT * 2,
        break_on_hyphens=False,
        max_lines=max_lines,
        placeholder=" ...",
    )


def _describe(row: Row, elapsed: float) -> str:
    if row.current:
        step = next((f"{step.running}: " for step in row.running.values() if row.activity), "")
        return f"{format_duration(elapsed - row.since)}  {step}{row.wait}"
    if row.unfinished:
        return f"stopped while {row.unfinished}"
    return ", ".join([*row.done, f"queued: {', '.join(row.queued)}"] if row.queued else row.done)


def _color(row: Row) -> str:
    if row.current:
        return "yellow"
    if row.unfinished:
        return "red"
    return "dim" if row.queued else "green"


def _cut_start(text: str, width: int) -> str:
    return text if len(text) <= width else f"...{text[len(text) - width + 3 :]}"
