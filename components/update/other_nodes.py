"""Name the Nodes that the stack does not list, such as an autoscaler's, before a rotation that they will miss."""

import pulumi

from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.resource import KINDS, TOKEN
from talos_stacks.topology import Topology
lazy from talos_stacks.clients.kubernetes import nodes
lazy from talos_stacks.lifecycle.node.kubernetes_node import query_api

from .observe import is_part_of_update

_EFFECTS = {
    "talos": "their Talos API can no longer be reached",
    "kubernetes": "their kubelets lose the API server, and their pods are evicted",
    TOKEN: "they keep running, but no machine can join with their config anymore",
}
"""Workers do not have the etcd CA."""
_MANUAL = "docs/how-to/own-machines.md#nodes-that-the-stack-does-not-list"


async def name_missed_nodes(topology: Topology, state: DeployedState) -> None:
    """Warn about the Nodes that a pending rotation leaves behind. It goes on, because it may revoke a leaked secret."""
    kinds = [kind for kind in PendingChanges(topology, state).rotations if kind in _EFFECTS]
    if not (kinds and state.kubeconfig and is_part_of_update()):
        return
    servers = [NodeRef(name, node.address) for name, node in state.nodes.items() if node.is_controlplane]
    listed = await query_api(servers, admin_candidates(state)[0], QUICK_PROBE, nodes.nodes)
    if isinstance(listed, Unknown):
        pulumi.log.warn(f"cannot check for Nodes outside the stack, which a rotation leaves behind: {listed.seen}")
        return
    addresses = {name: node.address for name, node in state.nodes.items()}
    names = join_names(node.name for node in nodes.unmatched(addresses, list(listed)))
    for kind in kinds if names else ():
        pulumi.log.warn(
            f"Nodes outside the stack do not get the new {KINDS[kind]}, so {_EFFECTS[kind]}: {names}; replace their"
            f" machines after this update ({_MANUAL})"
        )
