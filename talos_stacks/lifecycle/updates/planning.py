"""Describe the pending changes to ``plan_rollout``. The program and the preview both get their plan here."""

from collections.abc import Iterable, Set
from dataclasses import replace

from talos_stacks.lifecycle.rollout.changes import NodeState, compare_cluster
from talos_stacks.lifecycle.rollout.plan import UpdateFacts, plan_rollout
from talos_stacks.lifecycle.rollout.steps import RolloutPlan
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report.differences import ClusterDifference
from talos_stacks.topology import Node


def plan_changes(pending: PendingChanges, facts: UpdateFacts, *, only: Node | None = None) -> RolloutPlan:
    """Return the plan of an update, or ``only`` that of one node."""
    return plan_rollout(compare_nodes(pending, facts.replaced, only=only), facts)


def compare_nodes(pending: PendingChanges, replaced: Set[str], *, only: Node | None = None) -> ClusterDifference:
    """Return the changes that all nodes need, or ``only`` one. ``replaced`` names those that leave and join again."""
    topology = pending.topology
    nodes = [only] if only else topology.nodes
    deployed = _staying_nodes(pending, nodes)
    if only is None:
        deployed |= _leaving_nodes(pending, replaced)
    return compare_cluster(deployed, {node.name: desired_node(pending, node) for node in nodes}, topology)


def deployed_node(state: DeployedState, name: str) -> NodeState:
    """Return what a node has according to the state."""
    return NodeState(
        address=state.locations.get(name, ""),
        talos=state.releases.get(name),
        kubernetes=state.kubernetes_images_of(name),
        config=state.configurations.get(name, ""),
        has_data=name not in state.reset_nodes and name not in state.replaced_nodes,
        unbooted=state.ahead.unbooted.get(name),
    )


def desired_node(pending: PendingChanges, node: Node) -> NodeState:
    """Return what a node is to have."""
    return NodeState(
        address=str(node.address),
        talos=pending.desired_talos(node),
        kubernetes=pending.desired_kubernetes(node),
        config=pending.config_of(node),
    )


def _staying_nodes(pending: PendingChanges, nodes: Iterable[Node]) -> dict[str, NodeState]:
    """Return those of the nodes that have a config."""
    moving = {move.node.name for move in pending.moves}
    staying = {}
    for node in nodes:
        if node.name not in pending.state.nodes:
            continue
        old = deployed_node(pending.state, node.name)
        if node.name not in moving:
            old = replace(old, address=str(node.address))
        staying[node.name] = old
    return staying


def _leaving_nodes(pending: PendingChanges, replaced: Set[str]) -> dict[str, NodeState]:
    """Return the nodes that are removed. Deleting a Membership does that, and a failed update may leave only that."""
    state = pending.state
    kept = {node.name for node in pending.topology.nodes} - replaced
    leaving = {name: deployed_node(state, name) for name in state.memberships - kept}
    migration = pending.topology.migration
    for node in migration.now if migration else ():
        if node.replaces and node.replaces not in state.removed_kubeadm_nodes:
            leaving[node.replaces] = NodeState(has_data=False, is_kubeadm=True)
    return leaving
