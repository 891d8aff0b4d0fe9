"""Ask before the recovery of an interrupted run, which can delete a VM.

A command's own plan needs the recovered state, so the recovery has a question of its own.
"""

from collections.abc import Callable
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.lock_holders import current_holders, require_dead_holders
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateResource

Operations = list[dict[str, Any]]


def pending_operations(target: PulumiStack) -> Operations:
    """Return what an interrupted run has left pending. If the state is unreadable, the caller's next step fails."""
    try:
        return list(target.deployment().get("pending_operations") or ())
    except PulumiError:
        return []


def confirm_recovery(target: PulumiStack, operations: Operations, confirm: Callable[[str], None]) -> None:
    """Pass the description of the recovery to ``confirm``, which raises if the user declines.

    Raises PulumiError if the run may not have ended, and CliError if other operations are pending after the question.
    """
    require_dead_holders(target, current_holders(target), force=False)  # so that nobody confirms in vain
    lines = [
        f"{target.name} must first be recovered from an interrupted run; this deletes what that run created but did not"
        " store in the state, such as a VM"
    ]
    for operation in operations:
        resource = StateResource.of(operation["resource"])
        lines.append(f"  interrupted while {operation['type']}: {resource.kind} {resource.name}")
    confirm("\n".join(lines))
    if pending_operations(target) != operations:
        raise CliError(f"nothing was changed, because the state of {target.name} has changed; run this command again")
