"""The volume sizes of a Scaleway Instance."""

from collections.abc import Iterator

from talos_stacks.findings import Path
from talos_stacks.topology import Node, Topology

from ..base import OutputsLookup, ResizableDisk
from .provider import instance_of, settings_of


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
    """Yield the block storage volumes. Resizing a local volume replaces the Instance."""
    instance, location = instance_of(node), topology.place_of(node)
    root = settings_of(topology).root_volume_of(node)
    deployed_root = known("Server", node.name).get("rootVolume") or {}
    if root.type == deployed_root.get("volumeType") == "sbs_volume":
        base: Path = location if instance.root_volume else ("platform",)
        yield ResizableDisk((*base, "rootVolume", "size"), root.size, deployed_root.get("sizeInGb"))
    ephemeral_volume = {"ephemeral": instance.ephemeral} if instance.ephemeral else {}
    for name, volume in {**ephemeral_volume, **instance.volumes}.items():
        size_location = (*location, *(("volumes", name) if name in instance.volumes else (name,)), "size")
        yield ResizableDisk(size_location, volume.size, known("Volume", f"{node.name}-{name}").get("sizeInGb"))
