"""Give the nodes whose machines are outside their zone in the stack file the zone in which they run."""

from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.topology import Node, Topology

if TYPE_CHECKING:  # the state module imports the Talos client, which is slow
    from talos_stacks.state.deployed import AppliedConfig, DeployedState

P = TypeVar("P", bound=Plan)
_LABEL = "topology.kubernetes.io/zone"
_LABEL_PATCH = "all/42-zone."


def with_machine_zones(topology: Topology, state: "DeployedState") -> Topology:
    """Return a topology whose rollout order knows where the machines are."""
    zones = {}
    for node in topology.nodes:
        if node.zone in topology.platform.zones and state.machine_zones.get(node.name, node.zone) != node.zone:
            zones[node.name] = state.machine_zones[node.name]
    return topology.with_machine_zones(zones) if zones else topology


def in_machine_zones(plan: P, state: "DeployedState") -> P:
    """Return a plan in which no node gets the label of a zone that its machine is not in.

    A node that has such a label already keeps it, because volumes and pods may be bound to it. So does a node that is
    imported, which must not change.
    """
    topology = with_machine_zones(plan.topology, state)
    if topology is plan.topology:
        return plan
    patches = dict(plan.patches)
    for node in topology.nodes:
        zone = topology.machine_zone_of(node)
        if zone != (node.zone or "") and node.name in patches and not keeps_label(node, state.nodes.get(node.name)):
            patches[node.name] = tuple(_relabeled(patch, str(node.zone), zone) for patch in patches[node.name])
    return replace(plan, topology=topology, patches=patches)


def keeps_label(node: Node, applied: "AppliedConfig | None") -> bool:
    """Return whether a node has its zone in the stack file as a label, wherever its machine is."""
    if applied is None:
        return node.is_imported
    return bool(applied.configuration.find("machine", "nodeLabels", _LABEL) == node.zone)


def _relabeled(patch: Patch, old: str, new: str) -> Patch:
    if not patch.source.startswith(_LABEL_PATCH):
        return patch
    return replace(patch, text=patch.text.replace(old, new))
