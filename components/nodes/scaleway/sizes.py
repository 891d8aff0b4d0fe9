"""How large the volumes of an Instance are."""

from collections.abc import Iterator

from talos_stacks.findings import Path
from talos_stacks.topology import Node, Topology

from ..base import Disk, Known
from .provider import instance_of, settings_of


def disks(topology: Topology, node: Node, known: Known) -> Iterator[Disk]:
    """Yield those of block storage. With another size of its host's disk it is another Instance."""
    instance, place = instance_of(node), topology.place_of(node)
    root = settings_of(topology).root_volume_of(node)
    made = known("Server", node.name).get("rootVolume") or {}
    if root.type == made.get("volumeType") == "sbs_volume":
        within: Path = place if instance.root_volume else ("platform",)
        yield Disk((*within, "rootVolume", "size"), root.size, made.get("sizeInGb"))
    own = {"ephemeral": instance.ephemeral} if instance.ephemeral else {}
    for name, volume in {**own, **instance.volumes}.items():
        at = (*place, *(("volumes", name) if name in instance.volumes else (name,)), "size")
        yield Disk(at, volume.size, known("Volume", f"{node.name}-{name}").get("sizeInGb"))
