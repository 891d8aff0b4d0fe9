"""Running a command inside a lab, as if it had been typed there."""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.pulumi_cli.processes import signals_left_to
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read


def entering(run: Run, command: Sequence[str]) -> list[str]:
    """Return the command line that runs another one inside, in the environment of the run.

    Where the stack's network has a door, the command is outside of it.
    """
    settings = run.settings()
    if not settings.get("sealed"):
        return list(command)
    place = str(settings["pid"])
    if "outside" in settings and read(run.stack, Path(settings["root"])).has_door:
        place += f":{settings['outside']}"
    return [sys.executable, "-P", "-m", "talos_stacks.simulator.namespace", place, *command]


def execute(run: Run, command: list[str]) -> int:
    """Run ``command`` inside and return its exit code."""
    try:
        process = subprocess.Popen(entering(run, command), env=run.environment())
    except OSError as error:
        raise LabError(f"{command[0]}: {error.strerror}") from error
    with signals_left_to(process):
        process.wait()
    return process.returncode if process.returncode >= 0 else 128 - process.returncode
