"""Phrases that several change reports share."""

from collections.abc import Collection, Iterable

from talos_stacks.findings import join_names
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.topology import Node, Topology

_MAX_NAMES = 5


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
