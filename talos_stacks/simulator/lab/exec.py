"""Run a command inside a lab."""

import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from talos_stacks.pulumi_cli.entrypoint import INTERRUPTED
from talos_stacks.pulumi_cli.processes import forward_signals_to
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read


def wrap_command(run: Run, command: Sequence[str]) -> list[str]:
    """Return a command line that runs ``command`` in the lab's namespace.

    If the stack reaches its nodes through gateway port forwards, the command runs in the external network instead.
    """
    settings = run.settings()
    if not settings.get("sealed"):
        return list(command)
    target = str(settings["pid"])
    if "outside" in settings and read(run.stack, Path(settings["root"])).uses_port_forwards:
        target += f":{settings['outside']}"
    return [sys.executable, "-P", "-m", "talos_stacks.simulator.networking.namespace", target, *command]


def execute(run: Run, command: list[str]) -> int:
    """Run a command in the lab's namespace and environment, and return its exit code."""
    process = _spawn(run, command)
    with forward_signals_to(process):
        return _wait(process)


def stream(run: Run, command: list[str], on_line: Callable[[str], None]) -> int:
    """Run a command like ``execute``, and pass each line of its stdout and stderr to ``on_line``.

    After Ctrl-C the result is INTERRUPTED, even if the command has finished its work.
    """
    interrupts: list[int] = []
    with _spawn(run, command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process, forward_signals_to(process):
        signal.signal(signal.SIGINT, lambda number, _: interrupts.append(number))
        for line in process.stdout or ():
            on_line(line.decode(errors="replace").rstrip("\r\n"))
        code = _wait(process)
    return INTERRUPTED if interrupts else code


def _spawn(
    run: Run, command: list[str], stdout: int | None = None, stderr: int | None = None
) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(wrap_command(run, command), env=run.environment(), stdout=stdout, stderr=stderr)
    except OSError as error:
        raise LabError(f"{command[0]}: {error.strerror}") from error


def _wait(process: subprocess.Popen[bytes]) -> int:
    """Return the exit code as a shell does."""
    process.wait()
    return process.returncode if process.returncode >= 0 else 128 - process.returncode
