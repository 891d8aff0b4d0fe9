"""The volume sizes of a Scaleway Instance."""

from collections.abc import Iterator

from talos_stacks.findings import Path
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.scaleway.settings import volume_entries

from ..base import OutputsLookup, ResizableDisk
from .provider import instance_of, settings_of

GB = 10**9


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
    """Yield the block storage volumes. The provider would replace one that shrinks, and lose its data."""
    root = settings_of(topology).root_volume_of(node)
    deployed_root = known("Server", node.name).get("rootVolume") or {}
    if root.type == deployed_root.get("volumeType") == "sbs_volume":
        yield ResizableDisk(
            (*root_volume_path(topology, node), "size"), root.size, deployed_root.get("sizeInGb"), unit=GB
        )
    for name, key_path, volume in volume_entries(instance_of(node)):
        location = (*topology.place_of(node), *key_path, "size")
        volume_id = "EPHEMERAL" if key_path == ("ephemeral",) else f"u-{key_path[-1]}"
        yield ResizableDisk(location, volume.size, known("Volume", name).get("sizeInGb"), volume_id, GB)


def root_volume_path(topology: Topology, node: Node) -> Path:
    """Return the stack file path that sets a node's root volume."""
    return (*(topology.place_of(node) if instance_of(node).root_volume else ("platform",)), "rootVolume")
