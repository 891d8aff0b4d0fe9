"""Give each new Instance an empty volume for /var. Nothing wipes that of a dead node, which has its etcd data.

The new volume is a resource of its own. To replace the old one, Pulumi would either delete the Instance before its node
has left the cluster, or could not return to the old volume after a drain has failed.
"""

from talos_stacks.core import tokens
from talos_stacks.engine.replace_targets import is_replacement_requested, replace_targets
from talos_stacks.state import StateIndex
from talos_stacks.state.scaleway import current_volumes, successor_name, volume_generations
from talos_stacks.topology import ScalewayNode, Topology

from .changes import is_created
from .deployed import Deployed
from .provider import instance_of


def ephemeral_name(node: ScalewayNode) -> str:
    """Return the name of a node's volume for /var at Scaleway."""
    return f"{node.name}-ephemeral"


def plan_successors(topology: Topology, state: StateIndex, deployed: Deployed) -> dict[str, str]:
    """Return the Pulumi name of each volume that succeeds another in this update, by its name at Scaleway."""
    current = current_volumes(state)
    generations = volume_generations(state)
    targets = replace_targets()
    successors = {}
    for node in map(instance_of, topology.nodes):
        name = ephemeral_name(node)
        if not node.ephemeral or node.hold or node.retire or name not in current:
            continue
        server = state.machines.get(node.name)
        if server is None:
            gets_new_instance = node.name in deployed.servers or not node.adopt
        else:
            gets_new_instance = is_replacement_requested(server, targets) or is_created(topology, node, deployed)
        may_have_data = node.name in state.recorded(tokens.MEMBERSHIP) and node.name not in deployed.failed
        if (gets_new_instance and may_have_data) or is_replacement_requested(current[name], targets):
            newest = generations[name][-1]  # An unfinished replacement may have created it.
            successors[name] = successor_name(newest) if newest is current[name] else newest.name
    return successors
