"""What the stack file changes in the deployed VMs, and the rules for those changes."""

from collections.abc import Iterator, Sequence
from typing import get_args

import pulumi

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.proxmox import has_disk_tags, owned_disks
from talos_stacks.topology import Node, ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.rules import check_pool_name
from talos_stacks.topology.platforms.proxmox.settings import EPHEMERAL, ScsiController, interface_of, key_of

from ..base import OutputsLookup, ResizableDisk
from ..imports import is_import_unfinished
from . import devices
from .deployed import DeployedVm, deployed_vms, kept_vms
from .provider import settings_of, vm_of


def check_changes(topology: Topology, state: Sequence[Resource]) -> Iterator[Finding]:
    """Yield an error for each change that the VMs cannot take, and for a pool that cannot be created."""
    index = StateIndex(state)
    kept = kept_vms(topology, deployed_vms(state))
    for node, vm in kept:
        yield from _check_import(topology, node, vm, index)
        yield from _check_adopted_id(topology, node, vm, index)
    for check in (_check_ephemeral, devices.check_changes, _check_controller):
        for node, vm in kept:
            yield from check(topology, node, vm)
    pool = settings_of(topology).pool_of(topology.name)
    if not any(resource.id == pool for resource in index.recorded("PoolLegacy").values()):
        yield from check_pool_name(topology)


def _check_import(topology: Topology, node: ProxmoxNode, vm: DeployedVm, state: StateIndex) -> Iterator[Finding]:
    """Reject detaching a disk after half an import. The state has all disks, and only its update tags the stack's."""
    if node.adopt or node.hold or not vm.is_imported or has_disk_tags(vm.outputs):
        return
    resource = state.recorded("VmLegacy")[node.name]
    # This also finds an import into a cluster that is in the state already.
    awaits_update = resource.is_protected and topology.name not in (vm.outputs.get("tags") or ())
    if not (awaits_update or is_import_unfinished(resource, state)):
        return
    wanted = {interface_of(disk) for disk in node.extra_disks.values()}
    attached = {disk["interface"] for disk in vm.devices("disks")[1:] if disk.get("interface")}
    if unlisted := ", ".join(sorted(attached - wanted)):
        message = f"is missing, but the import of {node.name} is unfinished, so its VM would lose {unlisted}"
        hint = "restore `adopt` and finish the import with `talos-stacks up`"
        yield Finding.at((*topology.place_of(node), "adopt"), NOTHING, message, hint)


def _check_adopted_id(topology: Topology, node: ProxmoxNode, vm: DeployedVm, state: StateIndex) -> Iterator[Finding]:
    """Reject importing a second VM for a node, which would replace the first. An unfinished import is protected."""
    is_other_vm = node.adopt and node.desired_vm_id(vm.vm_id) != vm.vm_id
    if is_other_vm and not (node.hold or state.machines[node.name].is_protected):
        message = f"cannot be imported, because {node.name} already has VM {vm.vm_id}, which would be deleted"
        hint = f"restore {vm.vm_id}; if that VM is gone, run `talos-stacks up --refresh`"
        yield Finding.at((*topology.place_of(node), "vmId"), node.vm_id, message, hint)


def _check_ephemeral(topology: Topology, node: ProxmoxNode, vm: DeployedVm) -> Iterator[Finding]:
    """Reject detaching the disk for /var, which holds the data of etcd and of local volumes."""
    if node.ephemeral or node.hold:
        return
    for disk in vm.devices("disks"):
        if disk.get("serial") == EPHEMERAL:
            message = f"is missing, but /var of {node.name} is on its disk {disk['interface']}"
            hint = (
                f"restore the key, or also give the node a new vmId and run `talos-stacks replace {node.name}`,"
                " which erases all its disks (docs/how-to/nodes.md#replace-a-machine)"
            )
            yield Finding.at((*topology.place_of(node), "ephemeral"), NOTHING, message, hint)


def _check_controller(topology: Topology, node: ProxmoxNode, vm: DeployedVm) -> Iterator[Finding]:
    """Reject a new volume on a VM whose SCSI controller hides the slot from Talos, as that of an imported VM can."""
    settings = settings_of(topology)
    controller = settings.scsi_controller_of(node) or vm.outputs.get("scsiHardware")
    if not controller or controller in get_args(ScsiController):
        return
    attached = {disk.get("interface") for disk in vm.devices("disks")}
    for name in settings.volumes_of(node):
        if interface_of(node.volumes[name]) not in attached:
            message = f"cannot be added to {node.name}: Talos would not find its disk on the controller {controller}"
            hint = "set the node's scsiController to virtio-scsi-pci"
            yield Finding.at((*topology.place_of(node), "volumes", name), NOTHING, message, hint)


def rewires(update: pulumi.ResourceHookArgs) -> bool:
    """Return whether an update attaches an existing network device to another bridge or VLAN.

    Proxmox VE moves the device while the VM runs, and takes its link down meanwhile (``vmconfig_update_net`` in
    qemu-server). Unlike a change of the machine config, nothing reverts one that cuts the node off.
    """
    old, new = ((values or {}).get("networkDevices") or () for values in (update.old_outputs, update.new_inputs))
    return any(
        (before.get(key) or None) != (after.get(key) or None)
        for before, after in zip(old, new, strict=False)
        for key in ("bridge", "vlanId")
        if before
    )


def disks(topology: Topology, node: Node, known: OutputsLookup) -> Iterator[ResizableDisk]:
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
