"""Find the volumes that Talos would grow at its next boot.

Source: Talos v1.14, controllers/block/internal/volumes/grow.go. Talos grows a partition only when it first locates it
in a boot, and only into the free space right behind it. It opens an encrypted volume and grows the file system next.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass

from talos_stacks.clients.talos import hardware
from talos_stacks.machineconfig.disk_settings import VolumeSettings

_NOTICEABLE = 256 << 20
"""More bytes than the partition table and the alignment take, and fewer than any platform adds to a disk."""
_BOOT_GAP = 2101 << 20
"""The most bytes that stay free when the first boot of a disk image deletes the other firmware's partitions."""


@dataclass(frozen=True)
class VolumeRoom:
    """A ready partition on its disk. Sizes are in bytes."""

    size: int
    disk_size: int
    grown_size: int
    """The size after the next boot."""

    @property
    def can_grow(self) -> bool:
        """Whether a reboot would make the volume larger."""
        return self.grown_size - self.size > _NOTICEABLE

    def __str__(self) -> str:
        return f"has {self.size / 2**30:.0f} GiB, but its disk has room for {self.grown_size / 2**30:.0f} GiB"


def find_room(
    volume: VolumeSettings, status: hardware.VolumeStatus, contents: Collection[hardware.Content]
) -> VolumeRoom | None:
    """Return the room of a volume, or None unless it is a ready partition."""
    disk = next((content for content in contents if content.dev_path == status.parent_location), None)
    if disk is None or status.phase != status.READY or not status.size:
        return None
    others = [item for item in contents if item.parent_dev_path == disk.dev_path and item.dev_path != status.location]
    if offset := next((item.offset for item in contents if item.dev_path == status.location), 0):
        available = min((item.offset for item in others if item.offset > offset), default=disk.size) - offset
    else:
        available = _estimate_room(_number(status.location), others, disk.size)
    return VolumeRoom(status.size, disk.size, max(status.size, volume.grown_size(available)))


def _estimate_room(number: int, others: Collection[hardware.Content], disk_size: int) -> int:
    """Return the bytes that a partition can have at least, or 0. Talos reports no offsets before 1.12."""
    numbers = {_number(item.dev_path) for item in others}
    meta = next((_number(item.dev_path) for item in others if item.partition_label == "META"), 0)
    missing = set(range(1, number)) - numbers
    # A higher number is a partition behind it. A missing one leaves a gap, whose size is known only in front of META.
    if any(other > number for other in numbers) or any(gap > meta for gap in missing):
        return 0
    return disk_size - sum(item.size for item in others) - (_BOOT_GAP if missing else 0)


def _number(partition: str) -> int:
    digits = re.search(r"\d+$", partition)
    return int(digits[0]) if digits else 0
