"""The volumes of a VM in the state file: attached, pending, unused and deleted ones.

The rules are those of PVE/QemuServer.pm and PVE/API2/Qemu.pm in qemu-server 9.2.6. Disks have the provider's format.
"""

import re
from collections.abc import Mapping
from itertools import count
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError, invalid_parameter

PATH = "pathInDatastore"
INTERFACE = re.compile(r"(ide|sata|scsi|virtio)\d+")
_COLD_OPTIONS = ("aio", "cache", "discard", "iothread", "queues", "ssd")
"""The options that ``vmconfig_update_disk`` cannot change while the VM runs."""

Disk = dict[str, Any]
Entry = dict[str, Any]


def volume_id(disk: Mapping[str, Any]) -> str:
    return ":".join(filter(None, (disk.get("datastoreId"), str(disk.get(PATH)))))


def is_owned(vm: Mapping[str, Any], disk: Mapping[str, Any]) -> bool:
    """Return whether a volume is named after the VM."""
    return f"vm-{vm['has']['vmId']}-" in str(disk.get(PATH))


def attached(vm: Mapping[str, Any]) -> dict[str, Disk]:
    return {disk["interface"]: disk for disk in vm["has"]["disks"]}


def with_pending(vm: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties that the VM has after its next start."""
    has, disks = dict(vm["has"]), attached(vm)
    for key, value in vm.get("pending", {}).items():
        if INTERFACE.fullmatch(key):
            disks[key] = value
        else:
            has[key] = value
    return {**has, "disks": list(disks.values())}


def unused(vm: Mapping[str, Any]) -> dict[str, Disk]:
    """Return the detached volumes by their entry in ``unused``, which is a volume's name or ID.

    ``detached`` has the datastore and the size of each. Without that, a name is on the datastore of the first disk.
    """
    in_use = {volume_id(disk) for disk in vm["has"]["disks"]}
    usual = next((disk.get("datastoreId") for disk in vm["has"]["disks"]), "local-lvm")
    found = {}
    for entry in vm.get("unused", ()):
        datastore, _, name = entry.rpartition(":")
        disk = vm.get("detached", {}).get(entry) or {"datastoreId": datastore or usual, PATH: name, "size": 1}
        if volume_id(disk) not in in_use:
            found[entry] = disk
    return found


def check_datastore(host: str, name: str) -> None:
    """Raise ApiError if a datastore cannot take a new disk on a host."""
    datastore = site.find_datastore(name)
    if datastore is None:
        raise ApiError(f"storage '{name}' does not exist")
    if datastore.is_disabled:
        raise ApiError(f"storage '{name}' is disabled")
    if not datastore.is_enabled_on(host):
        raise ApiError(f"storage '{name}' is not available on node '{host}'")
    if "images" not in datastore.content:
        raise invalid_parameter("storage", f"storage '{name}' does not support vm images")


def allocate(vm: Entry, datastore: str, file_format: str = "raw") -> str:
    """Return the name of a new volume, which has the first number that is free on the datastore."""
    vm_id = vm["has"]["vmId"]
    disks = [*vm["has"]["disks"], *unused(vm).values()]
    names = " ".join(str(disk.get(PATH)) for disk in disks if disk.get("datastoreId") == datastore)
    taken = {int(number) for number in re.findall(rf"vm-{vm_id}-disk-(\d+)", names)}
    name = f"vm-{vm_id}-disk-{next(number for number in count() if number not in taken)}"
    if site.datastore_type(datastore) == "dir":
        name = f"{vm_id}/{name}.{file_format}"
    if f"{datastore}:{name}" in vm.get("deletedVolumes", ()):
        vm["deletedVolumes"].remove(f"{datastore}:{name}")
    return name


def configure(vm: Entry, disk: Disk, *, is_running: bool) -> None:
    """Write a disk's entry. It stays pending if the VM runs and must restart for it."""
    interface = disk["interface"]
    current = attached(vm).get(interface)
    vm.get("pending", {}).pop(interface, None)
    if is_running and current and _needs_restart(current, disk):
        vm.setdefault("pending", {})[interface] = disk
    else:
        _put(vm, interface, disk)


def _needs_restart(current: Disk, disk: Disk) -> bool:
    if volume_id(current) != volume_id(disk):
        return False  # The old volume is unplugged, and the new one is plugged in.
    return any((current.get(name) or None) != (disk.get(name) or None) for name in _COLD_OPTIONS)


def detach(vm: Entry, interface: str) -> None:
    """Detach a disk, if there is one. Raises ApiError if the VM is protected."""
    if interface not in attached(vm):
        return
    if vm["has"].get("protection"):
        raise ApiError(f"can't remove drive '{interface}' - protection mode enabled")
    vm.get("pending", {}).pop(interface, None)
    _put(vm, interface, None)


def apply_pending(vm: Entry) -> None:
    for key, value in vm.pop("pending", {}).items():
        if INTERFACE.fullmatch(key):
            _put(vm, key, value)
        else:
            vm["has"][key] = value


def _put(vm: Entry, interface: str, disk: Disk | None) -> None:
    """Replace the disk at an interface. A volume of the VM's own that is no longer attached becomes unused."""
    detached, disks = unused(vm), attached(vm)
    previous = disks.get(interface)
    if disk is None:
        del disks[interface]
    else:
        disks[interface] = disk
    vm["has"]["disks"] = list(disks.values())
    if previous and is_owned(vm, previous):
        entry = volume_id(previous) if previous[PATH] in detached else previous[PATH]
        detached[entry] = {key: previous.get(key) for key in ("datastoreId", PATH, "size")}
    in_use = set(map(volume_id, disks.values()))
    detached = {entry: volume for entry, volume in detached.items() if volume_id(volume) not in in_use}
    if detached or "unused" in vm:
        vm |= {"unused": list(detached), "detached": detached}


def check_exists(vm: Mapping[str, Any], disk: Mapping[str, Any]) -> None:
    if volume_id(disk) in vm.get("deletedVolumes", ()):
        raise ApiError(f"volume '{volume_id(disk)}' does not exist")


def check_move(vm: Mapping[str, Any], interface: str, datastore: str, *, deletes_source: bool = True) -> None:
    """Raise ApiError for a move that Proxmox VE rejects before it starts the task."""
    disk = attached(vm).get(interface)
    if disk is None:
        raise ApiError(f"disk '{interface}' does not exist")
    if disk.get("datastoreId") == datastore:
        raise ApiError("you can't move to the same storage with same format")
    check_datastore(vm["node"], datastore)
    if deletes_source:
        check_no_snapshot(vm)


def check_no_snapshot(vm: Mapping[str, Any]) -> None:
    """Raise the ApiError for a move of a disk that is part of a snapshot. Here, every disk is."""
    if vm.get("snapshots"):
        raise ApiError("you can't move a disk with snapshots and delete the source")


def move(vm: Entry, interface: str, datastore: str, *, deletes_source: bool = True) -> None:
    """Copy a disk to another datastore. A pending entry keeps naming the source."""
    source = attached(vm)[interface]
    file_format = "qcow2" if str(source[PATH]).endswith(".qcow2") else "raw"
    copy = {**source, "datastoreId": datastore, PATH: allocate(vm, datastore, file_format)}
    if not deletes_source:
        _put(vm, interface, copy)
        return
    if vm.get("unused"):
        vm["detached"] = unused(vm)  # They stay where they are if the first disk moves.
    vm["has"]["disks"] = [copy if disk is source else disk for disk in vm["has"]["disks"]]
    vm.setdefault("deletedVolumes", []).append(volume_id(source))
