"""Run a command inside a lab."""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.core import terminal_clock
from talos_stacks.engine.signals import forwarding, shell_code
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.stackfile import read


def wrap_command(run: Run, command: Sequence[str]) -> list[str]:
    """Return a command line that runs ``command`` in the lab's namespace.

    If the stack reaches its nodes through gateway port forwards, the command runs in the external network instead.
    With LAB_REMOTE, it runs where only the addresses in ``remoteAccess`` lead to the nodes.
    """
    settings, is_remote = run.settings(), is_enabled("LAB_REMOTE")
    is_outside = "outside" in settings and read(run.stack, Path(settings["root"])).uses_port_forwards
    if is_remote and "remote" not in settings and not is_outside:
        raise LabError(
            "LAB_REMOTE is set, but the lab was started without remoteAccess or without an isolated network; add the"
            " key to the stack file and start a new lab, or unset the variable"
        )
    if not settings.get("sealed"):
        return list(command)
    target = str(settings["pid"])
    if is_outside:
        target += f":{settings['outside']}"
    elif is_remote:
        target += f":{settings['remote']}"
    return [sys.executable, "-P", "-m", "talos_stacks.simulator.networking.namespace", target, *command]


def execute(run: Run, command: list[str]) -> int:
    """Run a command in the lab's namespace and environment, and return its exit code."""
    with terminal_clock.paused(), forwarding() as signals:
        process = _spawn(run, command)
        signals.attach(process.send_signal)
        return shell_code(process.wait())


def _spawn(run: Run, command: list[str]) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(wrap_command(run, command), env=run.environment())
    except OSError as error:
        raise LabError(f"{command[0]}: {error.strerror}") from error
