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
    # A higher number is a partition behind it, and a missing number leaves free space in front of it.
    is_last = _number(status.location) == len(others) + 1 and all(_number(it.dev_path) <= len(others) for it in others)
    available = disk.size - sum(other.size for other in others)
    return VolumeRoom(status.size, disk.size, volume.grown_size(available) if is_last else status.size)


def _number(partition: str) -> int:
    digits = re.search(r"\d+$", partition)
    return int(digits[0]) if digits else 0
