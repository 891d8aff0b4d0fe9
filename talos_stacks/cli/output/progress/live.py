"""The view for terminals: a table with one row for each node, which is redrawn in place."""

from collections.abc import Sequence
from typing import IO, Literal
lazy import textwrap

lazy from rich.console import Console, Group
lazy from rich.live import Live
lazy from rich.text import Text

lazy from talos_stacks.cli.output.html_report import format_duration
lazy from talos_stacks.cli.output.progress.rows import Row, name_width
lazy from talos_stacks.core.console.hints import address_hints
lazy from talos_stacks.core.console.terminal import printable, supports_color, terminal_size, wrap
lazy from talos_stacks.core.secrets.masking import mask

_INDENT = "    "
_MIN_WIDTH = 16
_OTHER_ROWS = 4
"""The rows that are not for nodes: the title, the hidden nodes, the time and the cursor."""


class LiveDisplay:
    """Keeps the table below the printed lines. If ``brief``, the table disappears at the end.

    The terminal is in its normal mode after every write, so a killed or suspended process leaves nothing to restore.
    rich gets only ``Text`` objects, in which it reads no markup. They are masked, because it may cut or split a secret.
    """

    def __init__(self, stream: IO[str], *, brief: bool) -> None:
        self._stream, self._brief = stream, brief
        self._frame: list[Text] = []
        colors: Literal["standard"] | None = "standard" if supports_color(stream) else None
        self._console = Console(file=stream, force_terminal=True, force_interactive=True, color_system=colors)
        self._console.size = terminal_size(stream)
        self._live = Live(console=self._console, auto_refresh=False, redirect_stdout=False, redirect_stderr=False)
        self._live.start()
        self._console.show_cursor()

    def print(self, line: str) -> None:
        self._console.print(Text.from_ansi(address_hints(mask(line))), soft_wrap=True)

    def observe(self, text: str, elapsed: float) -> None:
        """Do nothing, because the next refresh shows the node's new state."""

    def refresh(self, rows: Sequence[Row], activity: str, elapsed: float) -> None:
        """Redraw the table so that it fits the terminal. Busy nodes get their lines first."""
        self._console.size = columns, lines = terminal_size(self._stream)
        shown = _select(rows, elapsed, columns, lines - _OTHER_ROWS)
        frame = [Text(line, _color(row)) for row in rows for line in shown.get(row.name, ())]
        footer = _wrap(f"{len(rows) - len(shown)} more", columns, 1) if len(shown) < len(rows) else []
        status = f"{format_duration(elapsed)}  {'' if any(row.current for row in rows) else activity}"
        footer += _wrap(status, columns, max(lines - _OTHER_ROWS - len(frame), 0) + 1)
        frame += [Text(line, "dim") for line in footer]
        frame = frame[-max(lines - 1, 1) :]
        if frame != self._frame:
            self._frame = frame
            # The empty line is for the cursor. A line with wide characters is cut, so that the table keeps its height.
            self._live.update(Text("\n", no_wrap=True, overflow="crop").join([*frame, Text()]), refresh=True)

    def finish(self, rows: Sequence[Row]) -> None:
        """Replace the table with the finished steps of each node."""
        changed = [] if self._brief else [row for row in rows if row.done]
        width = name_width(row.name for row in changed)
        self._live.update(Group())
        self._live.stop()
        table = "".join(f"{_INDENT}{row.name:{width}}  {', '.join(row.done)}\n" for row in changed)
        self._stream.write(wrap(printable(mask(table)), self._stream, hanging=len(_INDENT)))
        self._stream.flush()


def _select(rows: Sequence[Row], elapsed: float, columns: int, free_lines: int) -> dict[str, list[str]]:
    """Return the lines of the most urgent rows, by name. A row is shown whole or not at all, except for the first."""
    width = min(name_width(row.name for row in rows), columns // 2)
    shown: dict[str, list[str]] = {}
    for row in sorted(rows, key=lambda row: (not row.current, not row.unfinished, not row.queued)):
        text = f"{_cut_start(mask(row.name), columns // 2):{width}}  {_describe(row, elapsed)}"
        lines = _wrap(text, columns, None if shown else max(free_lines, 1))
        if len(lines) > free_lines:
            break
        shown[row.name] = lines
        free_lines -= len(lines)
    return shown


def _wrap(text: str, columns: int, max_lines: int | None) -> list[str]:
    """Wrap between words. Only a word that is longer than a line is broken, because the terminal would cut it off."""
    return textwrap.wrap(
        printable(mask(text)),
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
