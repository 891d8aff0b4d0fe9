"""How large the disks of a VM are."""

from collections.abc import Iterator

from talos_stacks.topology import Node, Topology

from ..base import Disk, Known
from .provider import vm_of


def disks(topology: Topology, node: Node, known: Known) -> Iterator[Disk]:
    """Yield the system disk and those of the volumes."""
    vm, made = vm_of(node), known("VmLegacy", node.name)
    if (made.get("vmId"), made.get("bios")) != (vm.vm_id, vm.bios):  # it will be another VM
        return
    sizes = {disk["interface"]: disk["size"] for disk in made["disks"]}
    place = topology.place_of(node)
    yield Disk((*place, "diskSize"), vm.disk_size, sizes.get("scsi0"))
    for name, disk in vm.volumes.items():
        yield Disk((*place, "volumes", name, "size"), disk.size, sizes.get(f"scsi{disk.slot}"))
