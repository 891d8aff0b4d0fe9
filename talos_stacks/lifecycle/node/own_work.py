"""Recognize a node on which an update or a command has begun a step, and has not seen it finish."""

from collections.abc import Iterable, Mapping

from talos_stacks.clients.kubernetes import Node
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, UNVERIFIED


def has_unfinished_step(nodes: Mapping[str, Node], addresses: Iterable[str]) -> bool:
    """Return whether a Node at any of the addresses has an annotation that precedes a step. ``nodes`` is by address."""
    for address in addresses:
        node = nodes.get(address)
        if node and not node.annotations.keys().isdisjoint((ANNOTATION, CORDON, UNVERIFIED)):
            return True
    return False
