"""The partitions on a machine's disks, which survive reboots. Free space is never fragmented."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import count, takewhile
from uuid import uuid4

from talos_stacks.simulator.machine.devices import MIB, Disk

# The sizes follow from those in the recording worker-volume-failed.
_OVERHEAD = 2 * MIB
_BOOT_PARTITIONS = (("EFI", 2101 * MIB, "vfat"), ("META", MIB, "talosmeta"))
_IMAGE_META, _IMAGE_GAP = 4, 1901 * MIB
"""The number of META in a dual-boot image. With UEFI, STATE takes the start of the deleted BIOS and BOOT partitions."""


@dataclass
class Partition:
    """A partition of the disk with the path ``disk``. Number 0 is a volume on the whole disk, without a table."""

    disk: str
    number: int
    label: str
    size: int
    filesystem: str = ""
    is_encrypted: bool = False
    uuid: str = field(default_factory=lambda: str(uuid4()), compare=False)
    """The UUID of the partition, or of the format on a whole disk."""
    gap: int = 0
    """The bytes in front of it that no volume uses. The number before its own is missing too."""

    @property
    def path(self) -> str:
        """The device path."""
        return f"{self.disk}{'p' if self.disk[-1].isdigit() else ''}{self.number}" if self.number else self.disk

    @property
    def format(self) -> str:
        """The format that probing finds."""
        return "luks" if self.is_encrypted else self.filesystem


class Partitions:
    """The partitions of all disks."""

    def __init__(self) -> None:
        self._all: list[Partition] = []

    def __iter__(self) -> Iterator[Partition]:
        """Yield the partitions in order of creation."""
        return iter(self._all)

    @property
    def system_disk(self) -> str:
        """The path of the disk that has META (controllers/block/system_disk.go), or an empty string."""
        meta = self.find("META")
        return meta.disk if meta else ""

    def find(self, label: str) -> Partition | None:
        """Return the partition with a label."""
        return next((partition for partition in self if partition.label == label), None)

    def on(self, disk: str) -> list[Partition]:
        """Return the partitions of a disk."""
        return [partition for partition in self if partition.disk == disk]

    def format_of(self, disk: str) -> str:
        """Return the format that probing a whole disk finds, or an empty string for a blank disk."""
        return next(("gpt" if partition.number else partition.format for partition in self.on(disk)), "")

    def free_space(self, disk: Disk) -> int:
        """Return the size of the largest partition that can be added to a disk."""
        return max(0, disk.size - _OVERHEAD - sum(partition.size + partition.gap for partition in self.on(disk.name)))

    def offset_of(self, partition: Partition) -> int:
        """Return the byte at which a partition starts, if all are in the order of their creation."""
        earlier = takewhile(lambda other: other is not partition, self.on(partition.disk))
        return MIB + sum(other.size + other.gap for other in earlier) + partition.gap

    def add(self, disk: str, label: str, size: int) -> Partition:
        """Create an empty partition. Without a label, it stands for the whole disk."""
        taken = {partition.number for partition in self.on(disk)}
        taken |= {partition.number - 1 for partition in self.on(disk) if partition.gap}
        number = next(number for number in count(1) if number not in taken) if label else 0
        self._all.append(partition := Partition(disk, number, label, size))
        return partition

    def attach(self, disk: str, partitions: Collection[Partition]) -> None:
        """Add the partitions that a disk has brought from another machine."""
        self._all += [replace(partition, disk=disk) for partition in partitions]

    def make_system_disk(self, disk: str, *, is_image: bool = False) -> None:
        """Replace the contents of a disk with the partitions of the installer, or of a disk image."""
        self.wipe_disks([disk, self.system_disk])
        for label, size, filesystem in _BOOT_PARTITIONS:
            self.add(disk, label, size).filesystem = filesystem
        if is_image:
            self._all[-1] = replace(self._all[-1], number=_IMAGE_META, gap=_IMAGE_GAP)

    def rename_disks(self, paths: Mapping[str, str]) -> None:
        """Follow disks to their new paths."""
        for partition in self:
            partition.disk = paths.get(partition.disk, partition.disk)

    def drop(self, labels: Collection[str]) -> None:
        """Delete partitions, as wiping a volume does (internal/pkg/partition/wipe.go)."""
        self._all = [partition for partition in self if partition.label not in labels]

    def wipe_disks(self, disks: Collection[str]) -> None:
        """Delete everything on some disks."""
        self._all = [partition for partition in self if partition.disk not in disks]
