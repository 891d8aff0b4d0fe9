"""Describe an existing Proxmox VE VM for a plan. The program, ``destroy`` and the list of erasures share this."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from talos_stacks.clients.proxmox_vm import Drive, ObservedVm, drives_in
from talos_stacks.state.machine_changes import SYSTEM_DISK, Disk, ReportedVm
from talos_stacks.state.proxmox import owned_disks
from talos_stacks.topology.platforms.proxmox.settings import key_of


def stored_machine(outputs: Mapping[str, Any], unread: str = "") -> ReportedVm:
    """Return a VM as its outputs in the state have it. ``unread`` says why Proxmox VE's answer is missing."""
    vm_id = int(outputs.get("vmId") or 0)
    disks = []
    for position, stored in enumerate(owned_disks(outputs)):
        if not (slot := stored.get("interface")):  # A refresh leaves an empty item for a disk that is gone.
            continue
        name = key_of(stored.get("serial") or "disk")[-1] if position else SYSTEM_DISK
        datastore, path = stored.get("datastoreId") or "", stored.get("pathInDatastore")
        disk = Disk(str(name), slot, int(stored.get("size") or 0), datastore, stored.get("cache") or "")
        if datastore and path:
            drive = Drive(f"{datastore}:{path}", {})
            disk = replace(disk, volume=drive.volume, belongs_to_vm=drive.belongs_to(vm_id))
        disks.append(disk)
    return ReportedVm(
        vm_id,
        outputs.get("nodeName") or "",
        int((outputs.get("cpu") or {}).get("cores") or 0),
        int((outputs.get("memory") or {}).get("dedicated") or 0),
        disks=disks,
        unread=unread,
    )


def observed_machine(vm: ObservedVm, outputs: Mapping[str, Any]) -> ReportedVm:
    """Return a VM as Proxmox VE has it. Its outputs in the state only say which disks the stack owns."""
    drives = vm.drives
    owned = [disk for disk in stored_machine(outputs).disks if disk.slot in drives]
    disks = [_disk(disk.name, disk.slot, drives[disk.slot], vm.vm_id) for disk in owned]
    seen = {disk.volume for disk in disks}
    others = []
    # Proxmox VE allocates the volume of a pending disk at once, so the deletion of the VM takes that too.
    for slot, drive in (*drives.items(), *drives_in(vm.next_config).items(), *vm.unused_drives.items()):
        if drive.volume not in seen:
            seen.add(drive.volume)
            others.append(_disk("", slot, drive, vm.vm_id))
    return ReportedVm(vm.vm_id, vm.host, vm.cores, vm.memory, disks=disks, other_disks=others)


def _disk(name: str, slot: str, drive: Drive, vm_id: int) -> Disk:
    return Disk(name, slot, drive.size, drive.datastore, drive.cache, drive.volume, drive.belongs_to(vm_id))
