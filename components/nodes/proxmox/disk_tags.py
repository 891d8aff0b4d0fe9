"""The tags that record which of a VM's disks the stack owns, once the provider no longer changes them.

The provider's list of disks then lacks those that were added later, and may have some that the stack does not own.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, get_args

from talos_stacks.findings import Path
from talos_stacks.pulumi_state.inputs import DISK_TAG
from talos_stacks.topology.platforms.proxmox.node import CacheMode

_TAG = re.compile(
    re.escape(DISK_TAG) + r"(?P<interface>[a-z]+\d+)\.(?P<size>\d+)\.(?P<digest>[0-9a-f]{4})(?:\.(?P<serial>.+))?"
)


@dataclass(frozen=True)
class WantedDisk:
    """A disk in the stack file."""

    key: Path
    """Its location below the node. Empty for the system disk."""
    interface: str
    size: int
    datastore: str
    cache: str | None
    serial: str = ""
    kept_cache: str | None = None
    """The mode that its tag has recorded, if the stack file no longer has one."""

    @property
    def digest(self) -> str:
        """Stands for the datastore and the cache mode."""
        return hashlib.sha256(f"{self.datastore} {self.cache or self.kept_cache}".encode()).hexdigest()[:4]

    def keeping_cache(self, digest: str | None) -> "WantedDisk":
        """Return the disk with the cache mode that a digest stands for. Without a key, a disk keeps its mode."""
        variants = (replace(self, kept_cache=mode) for mode in get_args(CacheMode))
        return next((disk for disk in variants if disk.digest == digest), self)

    @property
    def tag(self) -> str:
        """The tag. Proxmox VE stores tags in lowercase, so a plus sign marks each capital letter."""
        serial = re.sub("[A-Z]", r"+\g<0>", self.serial).lower()
        return f"{DISK_TAG}{self.interface}.{self.size}.{self.digest}.{serial}".removesuffix(".")


def has_disk_tags(vm: Mapping[str, Any]) -> bool:
    """Return whether a VM's inputs or outputs record its disks in tags."""
    return any(_TAG.fullmatch(tag) for tag in vm.get("tags") or ())


def owned_disks(vm: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the disks that the stack owns according to a VM's inputs or outputs, the system disk first."""
    listed = [disk or {} for disk in vm.get("disks") or ()]
    if not has_disk_tags(vm):
        return listed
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
