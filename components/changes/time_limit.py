"""The changes that must not stay half done, and so ignore the time limit of their update."""

import pulumi

from talos_stacks.lifecycle.rollout.deadline import Deadline

from ..runtime.deadline import read_deadline
from .change import StackChange


def effective_deadline(change: StackChange) -> Deadline | None:
    """Return the deadline of this update, or warn that it does not apply."""
    deadline = read_deadline()
    if deadline and (operation := _operation_without_pause(change)):
        pulumi.log.warn(f"this update ignores the time limit, because {operation} cannot pause safely")
        return None
    return deadline


def _operation_without_pause(change: StackChange) -> str:
    state = change.state
    if change.topology.migration:
        return "a migration from kubeadm"
    if not (state.is_bootstrapped and state.kubeconfig):
        return "the creation, import or recovery of a cluster"
    if change.pending.rotations:  # The stack's outputs get the new credentials only at the end.
        return "a rotation"
    if change.pending.moves:
        return "a change of addresses"
    names = {str(node.address): node.name for node in change.topology.nodes}
    if any(names.get(address, name) != name for name, address in state.addresses.items()):
        return "the renaming of a node"  # Its old Node is deleted only at the end.
    for applied, node in change.existing_nodes:
        final = change.render(node)
        if final and applied.configuration.endpoint not in ("", final.configuration.endpoint):
            return "a change of the endpoint"
    return ""
