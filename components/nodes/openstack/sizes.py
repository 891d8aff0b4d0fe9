"""The volume sizes of an OpenStack server."""

from collections.abc import Iterator

from talos_stacks.topology import Node, Topology

from ..base import OutputsLookup, ResizableDisk
from .deployed import EXTENDED_SIZE
from .provider import server_of, settings_of


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
    """Yield the volumes. A smaller boot volume replaces the server, unless the provider knows only an earlier size."""
    boot, server = settings_of(topology).boot_volume_of(node), known("Instance", node.name)
    created = (server.get("blockDevices") or [{}])[0].get("volumeSize")
    if boot and created and boot.size >= created:
        location = topology.place_of(node) if server_of(node).boot_volume else ("platform",)
        extended = int((server.get("metadata") or {}).get(EXTENDED_SIZE) or 0)
        yield ResizableDisk((*location, "bootVolume", "size"), boot.size, max(created, extended))
    for name, volume in server_of(node).kept_volumes.items():
        current_size = known("Volume", f"{node.name}-{name}").get("size")
        yield ResizableDisk((*topology.place_of(node), "volumes", name, "size"), volume.size, current_size, f"u-{name}")
