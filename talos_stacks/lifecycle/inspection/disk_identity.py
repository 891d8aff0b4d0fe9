"""Recognize a disk and its data after a boot. Linux assigns device names anew at each boot."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import override

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import Content, read_contents
from talos_stacks.clients.talos.models import Disk
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.inspection.disks import format_size

_VIRTIO_SCSI_HOST = re.compile(r"/virtio\d+/host\d+/target[\d:]+/\d+")
"""The numbers in a bus path that Linux assigns as it finds the controllers. The PCI address and the LUN stay."""


@dataclass(frozen=True, order=True)
class DiskIdentity:
    """What a disk reports about itself. The bus path is set only if the other values do not single the disk out."""

    serial: str
    wwid: str
    bus_path: str

    @staticmethod
    def of(disk: Disk, disks: Iterable[Disk]) -> DiskIdentity:
        identity = DiskIdentity(disk.serial, disk.wwid, "")
        if (disk.serial or disk.wwid) and sum(map(identity.matches, disks)) == 1:
            return identity
        return DiskIdentity(disk.serial, disk.wwid, disk.bus_path)

    def matches(self, disk: Disk) -> bool:
        if (self.serial, self.wwid) != (disk.serial, disk.wwid):
            return False
        return not self.bus_path or _without_host_number(self.bus_path) == _without_host_number(disk.bus_path)

    @override
    def __str__(self) -> str:
        """Return the values that are set, such as ``serial S1, WWID naa.5``."""
        values = {"serial": self.serial, "WWID": self.wwid, "bus path": self.bus_path}
        return ", ".join(f"{key} {value}" for key, value in values.items() if value) or "no identifier"


@dataclass(frozen=True)
class DataDisks:
    """A machine's writable disks without its system disk, and their contents, during the boot with the ID ``boot``."""

    disks: Sequence[Disk]
    contents: Sequence[Content]
    boot: str

    @staticmethod
    async def read(client: Client) -> DataDisks:
        """Read them from a configured machine. Raises TalosError."""
        boot = await client.boot_id()
        disks = [disk for disk in await client.disks() if not (disk.system_disk or disk.readonly)]
        return DataDisks(disks, await read_contents(client), boot)

    def named(self, name: str) -> list[Disk]:
        """Return the disks with this device name, serial, WWID or bus path."""
        return [disk for disk in self.disks if name and name in (disk.device_name, *_identifiers(disk))]

    def matching(self, identity: DiskIdentity) -> list[Disk]:
        return [disk for disk in self.disks if identity.matches(disk)]

    def stable_name(self, disk: Disk) -> str:
        """Return a serial, WWID or bus path that no other disk has, or else the device name."""
        return next((name for name in _identifiers(disk) if self.named(name) == [disk]), disk.device_name)

    def is_probed(self, disk: Disk) -> bool:
        """Return whether Talos has read what a disk holds. It lists a disk before that."""
        return any(item.dev_path == disk.device_name for item in self.contents)

    def content_ids(self, disk: Disk) -> frozenset[str]:
        """Return an ID for each partition table, partition and filesystem on a disk.

        Talos recreates a wiped volume at the next boot, with the same label and size. Only the UUIDs differ then.
        """
        ids = set[str]()
        for item in self._contents_of(disk):
            uuids = {item.uuid, item.partition_uuid} - {""}
            ids |= uuids or {f"{item.name}:{item.label}:{item.size}"}
        return frozenset(ids)

    def describe_contents(self, disk: Disk) -> str:
        """Return what a disk holds, such as ``holds xfs (u-local)``."""
        if not self.is_probed(disk):
            return "has contents that Talos could not read"
        items = self._contents_of(disk)
        partitions = [item for item in items if item.parent_dev_path]
        formats = [_describe_format(item) for item in partitions or items]
        return f"holds {join_names(formats, limit=10)}" if formats else "holds no format that Talos knows"

    def describe(self, disk: Disk) -> str:
        """Return a disk's device name, identity, size, model and contents."""
        facts = [str(DiskIdentity.of(disk, self.disks)), format_size(disk.size), disk.model]
        return f"{disk.device_name} ({', '.join(filter(None, facts))}) {self.describe_contents(disk)}"

    def _contents_of(self, disk: Disk) -> list[Content]:
        own = (item for item in self.contents if disk.device_name in (item.dev_path, item.parent_dev_path))
        return [item for item in own if item.name or item.parent_dev_path]


def _without_host_number(bus_path: str) -> str:
    return _VIRTIO_SCSI_HOST.sub("", bus_path)


def _identifiers(disk: Disk) -> tuple[str, ...]:
    return disk.serial, disk.wwid, disk.bus_path


def _describe_format(item: Content) -> str:
    name, label = item.name or "a partition", item.partition_label or item.label
    return f"{name} ({label})" if label else name
