"""Plan an update from what the nodes run, if something other than an update has changed that."""

from collections.abc import Collection

import pulumi
from pulumi.runtime import mocks, settings

from talos_stacks.engine.invocation import invocations, is_partial_update, option_values
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report import ProgramReport, is_report_requested, send
from talos_stacks.topology import Node

from ..inputs.plan import RenderedStack
from ..runtime.registry import current_program


async def with_drift(
    stored: DeployedState, state: DeployedState, plan: RenderedStack, replaced: Collection[str]
) -> DeployedState:
    """Add to ``state``, which has caught up with ``stored``, what was changed outside Pulumi.

    Of the previews, only that of an `up` contacts the nodes for this.
    """
    if not (state.kubeconfig and _is_part_of_update()):
        return state
    from talos_stacks.lifecycle.updates.catch_up import find_drift  # these are slow to import
    from talos_stacks.lifecycle.updates.found_work import found_work

    def config_of(node: Node) -> str:
        final = plan.final_config(node)
        return final.text if final else ""

    pending = PendingChanges(plan.topology, state, config_of)
    drift = await find_drift(pending, admin_candidates(state)[0], replaced, _confirmed_nodes(plan))
    if pulumi.runtime.is_dry_run():
        send(ProgramReport(found=found_work(stored, drift.state)))
    for name, actions in drift.state.ahead.drift.items():
        pulumi.log.warn(f"{name}: differs from the Pulumi state, so this update will {actions}")
    for name, actions in drift.unplanned.items():
        problem = f"{name} has drift that this update's plan leaves out; to {actions}, run a plain `talos-stacks up`"
        pulumi.log.warn(problem)
        send(ProgramReport(unverified=[problem]))
    if names := join_names(sorted(drift.uncompared), limit=5):
        send(ProgramReport(caveats=[f"{names} could not be checked for drift when the update began"]))
        if pulumi.runtime.is_dry_run() and not is_report_requested():  # Only a command holds the update to its preview.
            pulumi.log.warn(f"{names}: cannot be checked for drift; the update undoes any, which may need a reboot")
    if migration := plan.topology.migration:
        send(ProgramReport(caveats=[f"{node.name} still runs kubeadm" for node in migration.left]))
    return drift.state


def _is_part_of_update() -> bool:
    instructions = current_program().instructions
    if instructions.is_deletion_check or isinstance(settings.get_monitor(), mocks.MockMonitor):
        return False
    if instructions.precedes_update or not pulumi.runtime.is_dry_run():
        return True
    return any(command.operation == "up" for command in invocations(pulumi.get_stack()))


def _confirmed_nodes(plan: RenderedStack) -> Collection[str] | None:
    """Return the nodes whose drift this update may undo, or None for all. A kubeadm migration has no slot for that."""
    stack = pulumi.get_stack()
    if plan.topology.migration or is_partial_update(stack) or option_values("--plan", stack=stack):
        return ()
    return current_program().instructions.confirmed_drift
