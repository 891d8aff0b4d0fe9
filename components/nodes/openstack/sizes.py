"""How large the volumes of a server are."""

from collections.abc import Iterator

from talos_stacks.topology import Node, Topology

from ..base import Disk, Known
from .provider import server_of


def disks(topology: Topology, node: Node, known: Known) -> Iterator[Disk]:
    """Yield those that stay when their size changes. With another boot volume it is another server."""
    for name, volume in server_of(node).volumes.items():
        has = known("Volume", f"{node.name}-{name}").get("size")
        yield Disk((*topology.place_of(node), "volumes", name, "size"), volume.size, has)
