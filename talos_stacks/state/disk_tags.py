"""Read which disks of a Proxmox VE VM the stack owns, from the provider's list or from the VM's tags."""

import re
from collections.abc import Mapping
from typing import Any

DISK_TAG = "disk."
"""Starts each tag that records a disk of a VM whose disks bypass the provider."""
_TAG = re.compile(
    re.escape(DISK_TAG) + r"(?P<interface>[a-z]+\d+)\.(?P<size>\d+)\.(?P<digest>[0-9a-f]{4})(?:\.(?P<serial>.+))?"
)


def has_disk_tags(vm: Mapping[str, Any]) -> bool:
    """Return whether a VM's inputs or outputs record its disks in tags."""
    return any(_TAG.fullmatch(tag) for tag in vm.get("tags") or ())


def owned_disks(vm: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the disks that the stack owns according to a VM's inputs or outputs, the system disk first."""
    listed = [disk or {} for disk in vm.get("disks") or ()]
    if not has_disk_tags(vm):
        # A refresh leaves an empty item for a detached disk. Only that of the system disk reaches the provider.
        return [*listed[:1], *(disk for disk in listed[1:] if disk.get("interface"))]
    by_interface = {disk.get("interface"): disk for disk in listed}
    system = listed[:1]  # A replacement has its system disk at scsi0, whatever the tag says.
    data: list[Mapping[str, Any]] = []
    for tag in filter(None, map(_TAG.fullmatch, vm["tags"])):
        known = by_interface.get(tag["interface"], {})
        size = max(int(tag["size"]), known.get("size") or 0)
        disk = {**known, "interface": tag["interface"], "size": size, "digest": tag["digest"]}
        if tag["serial"]:
            data.append(disk | {"serial": re.sub(r"\+(.)", lambda letter: letter[1].upper(), tag["serial"])})
        elif known:
            system = [disk]
    return [*system, *data]
