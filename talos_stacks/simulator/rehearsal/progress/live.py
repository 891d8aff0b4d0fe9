"""The view for terminals: a table with one row for each node, which is redrawn in place."""

import contextlib
import os
from collections import Counter
from collections.abc import Sequence
from typing import IO

from talos_stacks.cli.output.html_report import format_duration
from talos_stacks.cli.output.terminal import colorize, printable
from talos_stacks.simulator.rehearsal.replay import History, MachineHistory, State

_NO_WRAP, _WRAP, _ERASE_BELOW = "\x1b[?7l", "\x1b[?7h", "\x1b[J"
_STATE_WIDTH = max(map(len, State))
_INDENT = "    "
_OTHER_ROWS = 4
"""The rows that are not for nodes: the title, the cluster, Pulumi's activity and the cursor."""
_MIN_STEPS_WIDTH = 12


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

    def observe(self, history: History, name: str, elapsed: float) -> None:
        """Do nothing, because the next refresh shows the machine's new state."""

    def refresh(self, history: History, activity: str, elapsed: float) -> None:
        """Redraw the table so that it fits the terminal. Busy nodes get a row first."""
        columns, lines = self._size()
        width, room = columns - 1, max(lines - _OTHER_ROWS, 0)
        machines = sorted(history.machines.values(), key=lambda machine: machine.name)
        by_urgency = sorted(machines, key=lambda m: (not m.is_busy, not m.problems, not m.steps, -m.states[-1][0]))
        hidden = by_urgency[max(room - 1, 0) :] if len(machines) > room else []
        frame = self._rows([machine for machine in machines if machine not in hidden], width)
        footer = [_describe_hidden(hidden)] if hidden else []
        footer += [_describe_cluster(history, elapsed), activity]
        frame += [self._cell(_cut_end(f"{_INDENT}{text}", width), "dim") for text in footer if text]
        frame = frame[-max(lines - 1, 1) :]
        if frame != self._frame:
            self._draw(frame)

    def finish(self, history: History, elapsed: float) -> None:
        """Replace the table with the complete rows of the changed nodes, in their order."""
        rows = [] if self._brief else self._rows(history.changed, None)
        self._draw([], above="".join(f"{row}\n" for row in rows))

    def _rows(self, machines: Sequence[MachineHistory], width: int | None) -> list[str]:
        """Return a row for each machine. Names and steps that exceed ``width`` lose their start."""
        name_width = max((len(machine.name) for machine in machines), default=0)
        if width is not None:
            name_width = min(name_width, max(width - len(_INDENT) - _STATE_WIDTH - 2, 4))
        rows = []
        for machine in machines:
            steps, state = machine.describe(), machine.state.value
            if width is not None:
                left = width - len(_INDENT) - name_width - _STATE_WIDTH - 4
                steps = _cut_steps(steps, left) if left >= _MIN_STEPS_WIDTH else ""
            color = "yellow" if machine.is_busy else "red" if machine.problems else "green" if machine.steps else "dim"
            name = printable(_cut_start(machine.name, name_width).ljust(name_width), self._stream)
            padding = " " * (_STATE_WIDTH - len(state))
            row = f"{_INDENT}{name}  {self._cell(state, color)}{padding}  {printable(steps, self._stream)}"
            rows.append(row.rstrip())
        return rows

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


def _describe_hidden(machines: Sequence[MachineHistory]) -> str:
    states = Counter(machine.state for machine in machines)
    return f"{len(machines)} more: {', '.join(f'{count} {state}' for state, count in states.most_common())}"


def _describe_cluster(history: History, elapsed: float) -> str:
    parts = [format_duration(elapsed)]
    if history.quorums:
        parts.append(f"etcd: {history.quorums[-1][1]}")
    if history.availability:
        parts.append(f"API: {'available' if history.availability[-1][1] else 'unavailable'}")
    return "   ".join(parts)


def _cut_steps(steps: str, width: int) -> str:
    """Drop whole steps from the start, as long as one is left."""
    cut = _cut_start(steps, width)
    return f"...{cut[cut.index(', ') :]}" if cut != steps and ", " in cut else cut


def _cut_start(text: str, width: int) -> str:
    return text if len(text) <= width else f"...{text[len(text) - width + 3 :]}"


def _cut_end(text: str, width: int) -> str:
    return text if len(text) <= width else f"{text[: max(width - 3, 0)]}..."
