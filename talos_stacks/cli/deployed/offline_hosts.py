"""Give up the VMs of Proxmox VE hosts that are offline. Every function raises CliError."""

from collections.abc import Iterator

from talos_stacks.cli.deployed.pulumi import as_cli_error, pulumi_stack
from talos_stacks.cli.output.terminal import colorize
from talos_stacks.cli.output.wrapping import wrap
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.pulumi_state import StateIndex
from talos_stacks.pulumi_state.host_outage import HostOutage, mark, marked_vms, unmark


def fence_lines(outage: HostOutage) -> Iterator[str]:
    """Yield the step that ends a rebuild, which only root can take. Each command has a line of its own."""
    if not outage.fences:
        return
    yield ""
    yield colorize("ACTION REQUIRED: keep the VMs that are given up from starting", "red")
    yield wrap(
        "When its host returns, such a VM starts with its node's address and credentials, and runs the node's pods a"
        " second time. Proxmox VE's API cannot prevent that. Run this now, as root on a host that is online:"
    )
    for command in outage.fences.values():
        yield f"  {command}"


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
