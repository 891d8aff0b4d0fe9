"""The view for files and pipes: one line whenever a node begins to wait for something or finishes a step."""

from collections.abc import Sequence
from typing import IO

from talos_stacks.cli.output.html_report import format_duration, format_seconds
from talos_stacks.cli.output.progress.rows import Row
from talos_stacks.cli.output.terminal import printable
from talos_stacks.core.console.hints import address_hints

_HEARTBEAT_SECONDS = 60.0
"""After this long without a line, the view says what the update is waiting for."""


class PlainDisplay:
    """Appends lines, and never rewrites one. If ``brief``, it omits the nodes' steps."""

    def __init__(self, stream: IO[str], *, brief: bool) -> None:
        self._stream, self._brief = stream, brief
        self._last_line = 0.0

    def print(self, line: str) -> None:
        """Print a line."""
        self._stream.write(f"{address_hints(line)}\n")
        self._stream.flush()

    def observe(self, text: str, elapsed: float) -> None:
        """Print a node's new activity or finished step."""
        if not self._brief:
            self._print_timed(text, elapsed)

    def refresh(self, rows: Sequence[Row], activity: str, elapsed: float) -> None:
        """Print what the update waits for, if nothing was printed for a long time."""
        if elapsed - self._last_line >= _HEARTBEAT_SECONDS:
            waits = [f"{row.name}  {row.wait} ({format_seconds(elapsed - row.since)})" for row in rows if row.current]
            for text in waits or [activity or "Pulumi is still running"]:
                self._print_timed(text, elapsed)

    def finish(self, rows: Sequence[Row]) -> None:
        """Do nothing, because every finished step has its line."""

    def _print_timed(self, text: str, elapsed: float) -> None:
        self._last_line = elapsed
        self.print(printable(f"{format_duration(elapsed):>7}  {text}"))
