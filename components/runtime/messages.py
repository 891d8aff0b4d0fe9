"""Phrases that several change reports share."""

from collections.abc import Collection, Iterable

from talos_stacks.findings import join_names
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.topology import Node, Topology

_MAX_NAMES = 5
_ENDPOINT_MANUAL = "docs/how-to/networking.md#kubernetes-api-endpoint"


def name_list(names: Iterable[str]) -> str:
    """Return the names as a list in prose, shortened if there are many."""
    return join_names(names, limit=_MAX_NAMES)


def node_list(nodes: Iterable[Node]) -> str:
    """Return the names of the nodes as a list in prose, shortened if there are many."""
    return name_list(node.name for node in nodes)


def api_outage_suffix(topology: Topology, rebooted: Collection[str]) -> str:
    """Return a warning to append to a message if one of fewer than three control planes reboots."""
    has_outage = RolloutOrder.of(topology).needed_for_api(rebooted)
    return "; the Kubernetes API is unavailable during the reboot" if has_outage else ""


def removal_suffix(topology: Topology, name: str) -> str:
    """Return what to append to the advice to retire or replace a node, if that would be rejected as things are."""
    node, steps = topology.node(name), []
    if node.hold:
        steps.append("remove any `hold` from it")
    if topology.controlplanes == (node,):
        if topology.endpoint.address == node.address:
            steps.append(f"give the cluster an endpoint that outlives it ({_ENDPOINT_MANUAL})")
        steps.append("add a second control plane")
    return f"; before {name} can leave, {join_names(steps)}" if steps else ""
