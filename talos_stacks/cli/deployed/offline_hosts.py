"""Give up the VMs of Proxmox VE hosts that are offline. Every function raises CliError."""

from collections.abc import Iterator

from talos_stacks.cli.deployed.backend import as_cli_error
from talos_stacks.cli.deployed.pulumi import pulumi_stack
from talos_stacks.cli.output.terminal import colorize
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.console.wrapping import keep_whole
from talos_stacks.engine.errors import PulumiError
from talos_stacks.state import StateIndex
from talos_stacks.state.host_outage import HostOutage, mark, marked_vms, unmark


def fence_lines(stack: StackFile, outage: HostOutage) -> Iterator[str]:
    """Yield the step that ends a rebuild, which only root can take. Each command has a line of its own.

    A VM that a failed update has left in the state is still its node's, and must start when its host returns.
    """
    if not outage.fences:
        return
    try:
        state = StateIndex.of_deployment(pulumi_stack(stack).deployment())
    except PulumiError:
        yield "The state cannot be read, so it is unknown which VMs are given up; the next preview names them."
        return
    kept = {vm.id for vm in state.machines.values()}
    commands = [command for vm_id, command in outage.fences.items() if vm_id not in kept]
    if not commands:
        return
    yield ""
    yield colorize("ACTION REQUIRED: keep the VMs that are given up from starting", "red")
    yield (
        "When its host returns, such a VM starts with its node's address and credentials, and runs the node's pods a"
        " second time. Proxmox VE's API cannot prevent that. Run this now, as root on a host that is online:"
    )
    for command in commands:
        yield keep_whole(f"  {command}")


def give_up(stack: StackFile, outage: HostOutage) -> None:
    """Let the next update drop the resources that the user has agreed to give up."""
    if outage.urns:
        target = pulumi_stack(stack)
        with as_cli_error():
            deployment = target.deployment()
            mark(deployment, outage)
            target.import_state(deployment)


def revoke_unused_consent(stack: StackFile, state: StateIndex) -> StateIndex:
    """Undo ``give_up`` for the VMs that are still in the state, whose hosts may be back. Return the new state."""
    if not marked_vms(state):
        return state
    target = pulumi_stack(stack)
    with as_cli_error():
        deployment = target.deployment()
        unmark(deployment)
        target.import_state(deployment)
        return StateIndex.of_deployment(target.deployment())
