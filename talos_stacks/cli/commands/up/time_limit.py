"""`up --stop-after`: one deadline for all updates of the command. The program enforces it."""

import os
import time

from talos_stacks.cli.deployed.update import UpdateResult
from talos_stacks.cli.output.progress.engine_output import is_time_limit
from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.core.errors import CliError
from talos_stacks.core.internal_variables import DEADLINE
from talos_stacks.lifecycle.rollout.deadline import STOP_AFTER, Deadline

TIME_LIMIT_REACHED = 3
"""The exit code of an update that has work left, although nothing has failed."""


def start_deadline(option: str | None) -> Deadline | None:
    """Count the option's duration from now, or else the variable's. Raises CliError."""
    try:
        if option is not None:
            return Deadline.after(option, start=time.time(), source="--stop-after")
        if duration := os.environ.get(STOP_AFTER):
            return Deadline.after(duration, start=time.time(), source=STOP_AFTER)
    except ValueError as error:
        raise CliError(str(error)) from None
    return None


def deadline_environment(deadline: Deadline | None) -> dict[str, str]:
    """Return the variable that passes a deadline to the program."""
    return {DEADLINE: str(deadline.at)} if deadline else {}


def exit_code(result: UpdateResult) -> int:
    """Return the command's exit code. Any error besides the time limit makes the update a failure."""
    if result.code in (0, INTERRUPTED):
        return result.code
    return TIME_LIMIT_REACHED if is_time_limit(result.cause) else 1
