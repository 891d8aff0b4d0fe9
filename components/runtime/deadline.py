"""Read the time limit of this update."""

import os
import time

import pulumi

from talos_stacks.engine.invocation import invocations
from talos_stacks.lifecycle.rollout.deadline import STOP_AFTER, Deadline

from .registry import current_program


def read_deadline() -> Deadline | None:
    """Return a command's deadline, or count the user's variable from Pulumi's start. Raises ``pulumi.RunError``."""
    if moment := current_program().instructions.deadline:
        return Deadline(float(moment))
    duration = os.environ.get(STOP_AFTER)
    start = time.time()
    for command in invocations(pulumi.get_stack()):
        duration = command.environment.get(STOP_AFTER, duration)
        start = min(start, command.started or start)
    if not duration:
        return None
    try:
        return Deadline.after(duration, start=start, source=STOP_AFTER)
    except ValueError as error:
        raise pulumi.RunError(str(error)) from None
