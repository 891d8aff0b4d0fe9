"""Convert the disks of a Proxmox VE VM in an OpenTofu state to the keys of its node."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.cli.commands.import_.attributes import Attributes, without_none
from talos_stacks.cli.commands.import_.proxmox_settings import VmSettings
from talos_stacks.machineconfig.checks.disks import SYSTEM_DISK, evaluate_selector
from talos_stacks.machineconfig.disk_settings import ephemeral_selector, selected_slot
from talos_stacks.migration.talos import Machine
from talos_stacks.topology.platforms.proxmox.settings import EPHEMERAL
from talos_stacks.topology.types import LABEL

_FIRST_DISKS = ("scsi0", "virtio0", "sata0", "ide0")
_GIB = 1024**3


def disk_keys(vm: VmSettings, machine: Machine) -> dict[str, Any]:
    """Return the keys for the system disk, the disk for /var and the data disks.

    A data disk has no filesystem in the stack file, because the imported patches already say how Talos uses it. Its
    name must equal its serial number, if it has one.
    """
    disks = vm.blocks("disk")
    if not disks:
        return {}
    system = _system_disk(disks, vm.attributes.get("boot_order") or ())
    datastore = vm.take("disk", system, "datastore_id")
    cache = vm.take("disk", system, "cache") or "none"
    vm.take_small_disks(datastore)
    keys = {"diskSize": vm.take("disk", system, "size"), "datastore": datastore, "diskCache": cache}
    slots = _data_disk_slots(vm, disks, system)
    ephemeral = _ephemeral_disk(machine, disks, slots)
    for index, slot in slots.items():
        own_datastore = vm.take("disk", index, "datastore_id")
        own_cache = vm.take("disk", index, "cache") or "none"
        entry = {
            "slot": slot,
            "size": vm.take("disk", index, "size"),
            "datastore": None if own_datastore == datastore else own_datastore,
            "cache": None if own_cache == cache else own_cache,
        }
        serial = vm.take("disk", index, "serial") or ""
        if serial == EPHEMERAL or (index == ephemeral and not serial):
            keys["ephemeral"] = without_none(entry)
        else:
            name = serial or f"scsi{slot}"
            keys.setdefault("volumes", {})[name] = {**without_none(entry), "filesystem": "none"}
    return keys


def _system_disk(disks: Sequence[Attributes], boot_order: Sequence[str]) -> int:
    """Return the position of the disk that the VM boots from."""
    interfaces = [disk.get("interface") for disk in disks]
    for name in (*boot_order, *_FIRST_DISKS):
        if name in interfaces:
            return interfaces.index(name)
    return 0


def _data_disk_slots(vm: VmSettings, disks: Sequence[Attributes], system: int) -> dict[int, int]:
    """Return the SCSI slot of each data disk by its position. Report the disks that a stack file cannot describe."""
    slots = {}
    for index, disk in enumerate(disks):
        if index == system:
            continue
        slot = _own_slot(disk, vm.attributes["vm_id"])
        serial = disk.get("serial") or ""
        has_usable_serial = serial in ("", EPHEMERAL) or re.fullmatch(LABEL, serial)
        if slot and has_usable_serial:
            slots[index] = slot
        else:
            where = disk.get("datastore_id") or "the host"
            vm.leave(("disk", index), f"the disk {disk.get('interface')} ({disk.get('size')} GiB on {where})")
    return slots


def _own_slot(disk: Attributes, vm_id: int) -> int:
    """Return the SCSI slot of a disk that belongs to the VM, or 0 for another bus or a disk of a host or CSI driver."""
    match = re.fullmatch(r"scsi(\d+)", disk.get("interface") or "")
    volume = disk.get("path_in_datastore")
    is_own = not volume or f"vm-{vm_id}-disk-" in str(volume)
    return int(match[1]) if match and is_own else 0


def _ephemeral_disk(machine: Machine, disks: Sequence[Attributes], slots: Mapping[int, int]) -> int | None:
    """Return the position of the only disk that the config's selector for EPHEMERAL can match, if there is one."""
    selector = ephemeral_selector(machine.configuration)
    interfaces = [str(disk.get("interface")) for disk in disks]
    scsi_slots = sorted(int(name.removeprefix("scsi")) for name in interfaces if re.fullmatch(r"scsi\d+", name))
    matches = []
    for index, slot in slots.items():
        attributes = {
            SYSTEM_DISK: False,
            "size": (disks[index].get("size") or 0) * _GIB,
            "dev_path": f"/dev/sd{chr(ord('a') + scsi_slots.index(slot))}",
        }
        names_another_slot = selected_slot(selector) not in (None, slot)
        if not names_another_slot and evaluate_selector(selector, attributes) is not False:  # None means unknown
            matches.append(index)
    return matches[0] if len(matches) == 1 else None
