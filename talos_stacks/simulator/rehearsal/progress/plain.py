"""The view for files and pipes: one line whenever a node has finished something."""

from typing import IO

from talos_stacks.cli.output.html_report import format_duration
from talos_stacks.cli.output.terminal import printable
from talos_stacks.simulator.rehearsal.replay import History, MachineHistory
from talos_stacks.simulator.rehearsal.replay.machine import CONFIGURED, CREATED, REBOOTED

_HEARTBEAT_SECONDS = 60.0
"""After this long without a line, the view says what the update is waiting for."""


class PlainDisplay:
    """Appends lines, and never rewrites one. If ``brief``, it omits the nodes' steps."""

    def __init__(self, stream: IO[str], *, brief: bool) -> None:
        self._stream, self._brief = stream, brief
        self._handled: dict[str, int] = {}  # the number of steps, by machine
        self._last_line = 0.0

    def print(self, line: str) -> None:
        """Print a line."""
        self._stream.write(f"{line}\n")
        self._stream.flush()

    def observe(self, history: History, name: str, elapsed: float) -> None:
        """Print a machine's new steps, unless it is in the middle of a change."""
        machine = history.machines.get(name)
        if machine and not machine.is_busy and machine.steps != [CREATED]:
            self._print_steps(history, machine, elapsed)

    def refresh(self, history: History, activity: str, elapsed: float) -> None:
        """Print the latest progress message if nothing was printed for a long time."""
        if elapsed - self._last_line >= _HEARTBEAT_SECONDS:
            self._print_timed(activity or "Pulumi is still running", elapsed)

    def finish(self, history: History, elapsed: float) -> None:
        """Print the remaining steps."""
        for machine in history.changed:
            self._print_steps(history, machine, elapsed)

    def _print_steps(self, history: History, machine: MachineHistory, elapsed: float) -> None:
        """Omit steps that only repeat earlier ones, as many do in a Kubernetes upgrade. A reboot is always printed."""
        handled = self._handled.get(machine.name, 0)
        self._handled[machine.name] = len(machine.steps)
        steps = machine.steps[handled:]
        known = {*machine.steps[:handled], CONFIGURED} - {REBOOTED} if handled else set()
        if not self._brief and (machine.is_busy or not known.issuperset(steps)):
            text = ", ".join([*steps, f"still {machine.state}"] if machine.is_busy else steps)
            self._print_timed(f"{machine.name:{max(map(len, history.machines))}}  {text}", elapsed)

    def _print_timed(self, text: str, elapsed: float) -> None:
        self._last_line = elapsed
        self.print(printable(f"{format_duration(elapsed):>7}  {text}", self._stream))
