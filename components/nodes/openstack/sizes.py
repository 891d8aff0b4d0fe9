"""The volume sizes of an OpenStack server."""

from collections.abc import Iterator

from talos_stacks.topology import Node, Topology

from ..base import OutputsLookup, ResizableDisk
from .provider import server_of


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
    """Yield the data volumes, which resize in place. Changing the boot volume replaces the server."""
    for name, volume in server_of(node).volumes.items():
        current_size = known("Volume", f"{node.name}-{name}").get("size")
        yield ResizableDisk((*topology.place_of(node), "volumes", name, "size"), volume.size, current_size)
