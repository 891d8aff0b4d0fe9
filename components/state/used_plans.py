"""Stop ``pulumi up --plan`` before its first step if the plan is used."""

from pathlib import Path

import pulumi

from talos_stacks.pulumi_cli.invocation import invocations, option_values
from talos_stacks.pulumi_cli.plan_origin import require_unused
from talos_stacks.pulumi_cli.stack import PulumiError
from talos_stacks.pulumi_state import StateIndex


def reject_used_plan(state: StateIndex) -> None:
    """Raise ``pulumi.RunError`` if the cluster has had an update since the plan of this update was saved."""
    stack = pulumi.get_stack()
    plans = option_values("--plan", stack=stack)
    if not plans:
        return
    folder = next((command.folder for command in invocations(stack)), None) or Path()
    try:
        require_unused(state, folder / plans[-1])
    except PulumiError as error:
        raise pulumi.RunError(str(error)) from None
