"""The disk sizes of a Proxmox VE virtual machine."""

from collections.abc import Iterator

from talos_stacks.state.proxmox import owned_disks
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.proxmox.settings import interface_of, key_of

from ..base import OutputsLookup, ResizableDisk
from .provider import vm_of


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
    """Yield the system disk and the data disks."""
    vm, outputs = vm_of(node), known("VmLegacy", node.name)
    vm_id = outputs.get("vmId")
    if (vm_id, outputs.get("bios")) != (vm.desired_vm_id(vm_id), vm.bios):  # the VM is new or will be replaced
        return
    owned = owned_disks(outputs)
    sizes = {disk.get("interface"): disk.get("size") for disk in owned}
    location = topology.place_of(node)
    yield ResizableDisk((*location, "diskSize"), vm.disk_size, owned[0].get("size"))
    for name, disk in vm.extra_disks.items():
        volume = f"u-{name}" if name in vm.volumes else "EPHEMERAL"
        yield ResizableDisk((*location, *key_of(name), "size"), disk.size, sizes.get(interface_of(disk)), volume)
