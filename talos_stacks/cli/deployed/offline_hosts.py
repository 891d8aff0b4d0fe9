"""Give up the VMs of Proxmox VE hosts that are offline. Every function raises CliError."""

from talos_stacks.cli.deployed.backend import pulumi_stack
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.state import StateIndex
from talos_stacks.state.host_outage import HostOutage, mark, marked_vms, unmark


def give_up(stack: StackFile, outage: HostOutage) -> None:
    """Let the next update drop the resources that the user has agreed to give up."""
    if outage.urns:
        target = pulumi_stack(stack)
        deployment = target.deployment()
        mark(deployment, outage)
        target.import_state(deployment)


def revoke_unused_consent(stack: StackFile, state: StateIndex) -> StateIndex:
    """Undo ``give_up`` for the VMs that are still in the state, whose hosts may be back. Return the new state."""
    if not marked_vms(state):
        return state
    target = pulumi_stack(stack)
    deployment = target.deployment()
    unmark(deployment)
    target.import_state(deployment)
    return StateIndex.of_deployment(target.deployment())
