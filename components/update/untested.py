"""Reject an update that would erase a node with an untested Talos version, before it changes anything else."""

from collections.abc import Collection

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.untested import is_untested, reject_untested
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

from ..runtime.messages import as_run_error


async def reject_untested_erasures(topology: Topology, state: DeployedState, replaced: Collection[str]) -> None:
    """Raise ``pulumi.RunError``. The removal of each node checks again, whatever the state and the stack file say."""
    successors = {node.name: topology.talos_of(node) for node in topology.nodes if node.name in replaced}
    machines = []
    for name in (*successors, *(node.name for node in topology.retiring)):
        versions = (successors.get(name), state.releases[name].version if name in state.releases else None)
        if name in state.memberships and any(is_untested(str(version)) for version in versions if version):
            machines.append(NodeRef(name, state.locations[name]))
    if machines and state.talos_cas:
        with as_run_error(OperationError):
            await reject_untested(machines, admin_candidates(state)[-1], successors)
