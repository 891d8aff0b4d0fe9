"""Describe the pending changes to ``plan_rollout``. The program and the preview both get their plan here."""

from collections.abc import Container, Iterable, Mapping, Set
from dataclasses import dataclass, field, replace

from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.state import DeployedState
from talos_stacks.lifecycle.rollout.difference import NodeState
from talos_stacks.lifecycle.rollout.plan import Desired, plan_rollout
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, StepKind
from talos_stacks.topology import Node


@dataclass(frozen=True)
class UpdateFacts:
    """What neither the state nor the files say about an update."""

    replaced: Set[str] = frozenset()
    """The nodes that are removed and join again."""
    machines: Mapping[str, bool] = field(default_factory=dict)
    """The nodes whose VMs change, and whether that powers them off."""
    is_partial: bool = False
    """Whether the update has ``--target`` or ``--exclude``."""
    selected: Container[tuple[str, StepKind]] | None = None
    """The nodes and kinds of steps that Pulumi runs. The program is not told."""
    running_configs: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The configs that the nodes were found to run."""
    growing: Set[str] = frozenset()
    """The nodes that need a reboot to fill a larger disk."""


def plan_changes(pending: PendingChanges, facts: UpdateFacts, *, only: Node | None = None) -> RolloutPlan:
    """Return the plan of an update, or ``only`` that of one node."""
    topology = pending.topology
    nodes = [only] if only else topology.nodes
    deployed = _staying_nodes(pending, nodes, facts)
    if only is None:
        deployed |= _leaving_nodes(pending, facts)
    desired = {node.name: desired_node(pending, node) for node in nodes}
    return plan_rollout(
        deployed,
        Desired(desired, topology, facts.replaced, facts.machines, facts.is_partial, facts.selected, facts.growing),
    )


def deployed_node(state: DeployedState, name: str) -> NodeState:
    """Return what a node has according to the state."""
    return NodeState(
        address=state.locations.get(name, ""),
        talos=state.releases.get(name),
        kubernetes=state.kubernetes_images_of(name),
        config=state.configurations.get(name, ""),
        has_data=name not in state.reset_nodes and name not in state.replaced_nodes,
    )


def desired_node(pending: PendingChanges, node: Node) -> NodeState:
    """Return what a node is to have."""
    return NodeState(
        address=str(node.address),
        talos=pending.desired_talos(node),
        kubernetes=pending.desired_kubernetes(node),
        config=pending.config_of(node),
    )


def _staying_nodes(pending: PendingChanges, nodes: Iterable[Node], facts: UpdateFacts) -> dict[str, NodeState]:
    """Return those of the nodes that have a config."""
    moving = {move.node.name for move in pending.moves}
    staying = {}
    for node in nodes:
        if node.name not in pending.state.nodes:
            continue
        old = deployed_node(pending.state, node.name)
        if node.name not in moving:
            old = replace(old, address=str(node.address))
        running = facts.running_configs.get(node.name, old.config)
        if running != old.config:
            old = replace(old, edited_config=running)
        staying[node.name] = old
    return staying


def _leaving_nodes(pending: PendingChanges, facts: UpdateFacts) -> dict[str, NodeState]:
    """Return the nodes that are removed. Deleting a Membership does that, and a failed update may leave only that."""
    state = pending.state
    kept = {node.name for node in pending.topology.nodes} - facts.replaced
    leaving = {name: deployed_node(state, name) for name in state.memberships - kept}
    migration = pending.topology.migration
    for node in migration.now if migration else ():
        if node.replaces and node.replaces not in state.removed_kubeadm_nodes:
            leaving[node.replaces] = NodeState(has_data=False, is_kubeadm=True)
    return leaving
