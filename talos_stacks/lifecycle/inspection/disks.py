"""Predict on which disks Talos would install itself and provision its volumes, and which volumes it would grow.

Source: Talos v1.13.9, locate.go, disk.go and format.go in block/internal/volumes, and imager/quirks/partitions.go.
"""

import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import override

from talos_stacks.clients.talos import hardware
from talos_stacks.clients.talos.hardware import MBR, Disk, Hardware, VolumeStatus, selector_fields
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig.disk_settings import (
    EPHEMERAL_LIMIT_HINT,
    InstallDisk,
    VolumeSettings,
    install_disk,
    volume_settings,
)
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.machinery.values import get

INSTALL_DISK = "installDisk"
MOVE_HINT = (
    "select that disk, or erase the installation and its /var: reset or retire the node with"
    " `rollout.reset.systemLabelsToWipe: []`"
)
_BOOT_PARTITIONS = 2202 << 20  # bytes: the boot loader, META and STATE
_PARTITION_TABLE = 67  # sectors
_WIPE_HINT = "select another disk, or wipe a data disk whose contents are not needed"
_SELECT_HINT = "select one disk by its serial, wwid or busPath"


def select_disks(expression: str, disks: Iterable[Disk], system_disk: str = "") -> list[Disk] | None:
    """Return the writable disks that a selector matches, or None if it cannot be evaluated."""
    results = [
        (disk, evaluate(expression, disk=selector_fields(disk), system_disk=disk.dev_path == system_disk))
        for disk in disks
        if disk.size and not (disk.readonly or disk.cdrom)
    ]
    return None if any(result is None for _, result in results) else [disk for disk, result in results if result]


def erased_disks(config: Configuration, hardware: Hardware, *, reinstalls: bool) -> list[str]:
    """Return the disks that a config may erase. An installation stays, unless a wipe precedes the config."""
    if hardware.system_disk and not reinstalls:
        return []
    selector = install_disk(config)
    matches = select_disks(selector.expression, hardware.disks) if selector else None
    return sorted({hardware.system_disk, *(disk.dev_path for disk in matches or ())} - {""})


def disk_faults(
    config: Configuration, hardware: Hardware, *, is_new: bool, reinstalls: bool = False
) -> Iterator[Fault]:
    if not hardware.disks:
        return
    creates_disks = any(document.kind.startswith(("RAID", "LVM")) for document in config.documents)
    target, selector = hardware.system_disk, install_disk(config)
    if selector and (is_new or not target):
        matches = select_disks(selector.expression, hardware.disks)
        yield from _install_faults(selector, None if creates_disks and not matches else matches, target)
        target = target or (matches[0].dev_path if matches and len(matches) == 1 else "")
    layout = _Layout(hardware, target, is_erased=reinstalls or target != hardware.system_disk)
    for volume in sorted(volume_settings(config), key=lambda it: (not it.is_system, it.grows, it.max_size or math.inf)):
        if volume.selector and volume.id not in layout.labels and (target or volume.selector != "system_disk"):
            yield from (replace(fault, blocks=False) if creates_disks else fault for fault in layout.provision(volume))


def used_disk_faults(config: Configuration, hardware: Hardware) -> Iterator[Fault]:
    """Report an install disk that belongs to an active RAID array or logical volume of an earlier system."""
    selector = None if hardware.system_disk else install_disk(config)
    for disk in (select_disks(selector.expression, hardware.disks) if selector else None) or ():
        if users := [other for other in hardware.disks if disk.dev_path.removeprefix("/dev/") in other.secondary_disks]:
            problem = f"{disk.dev_path} is in use by {_names(users)}, so the installer would reject it"
            hint = "select another disk, or, if its data is not needed, wipe it from a rescue system and boot again"
            yield Fault(INSTALL_DISK, problem, hint, "an unused disk")


def format_size(size: int) -> str:
    """Return a number of bytes in GiB."""
    return f"{max(size, 0) / (1 << 30):.1f} GiB"


def _install_faults(selector: InstallDisk, matches: Sequence[Disk] | None, installed_on: str) -> Iterator[Fault]:
    if matches and installed_on:
        if all(disk.dev_path != installed_on for disk in matches):
            problem = (
                f"{selector.text} matches {_names(matches)}, but Talos is installed on {installed_on} and stays there"
            )
            hint = f"select {installed_on}, or wipe it, which erases its /var too, and boot the machine again"
            yield Fault(INSTALL_DISK, problem, hint)
    elif not matches or len(matches) > 1:
        yield _selector_fault(INSTALL_DISK, selector.text, matches, selector.text)


def _selector_fault(subject: str, selector: str, matches: Sequence[Disk] | None, request: str) -> Fault:
    if matches is None:
        return Fault(subject, f"{selector} cannot be evaluated here", "check the selector yourself", request, False)
    matched = f"{len(matches)} disks: {_names(matches)}" if matches else "no writable disk"
    return Fault(subject, f"{selector} matches {matched}", _SELECT_HINT, request)


def _names(disks: Iterable[Disk]) -> str:
    return ", ".join(disk.dev_path for disk in disks)


class _Layout:
    """The formats and the free space of the disks after the installation. Free space is never underestimated."""

    def __init__(self, hardware: Hardware, system_disk: str, *, is_erased: bool) -> None:
        self._disks, self._system_disk = hardware.disks, system_disk
        erased = {system_disk} if system_disk and is_erased else set()
        contents = [item for item in hardware.contents if not erased & {item.dev_path, item.parent_dev_path}]
        self.labels = {item.partition_label for item in contents}
        self._formats = {item.dev_path: item.name for item in contents}
        self._users = {system_disk: "Talos"}
        self._free = {
            disk.dev_path: disk.size
            - (_BOOT_PARTITIONS if disk.dev_path in erased else _PARTITION_TABLE * disk.sector_size)
            - sum(item.size for item in contents if item.parent_dev_path == disk.dev_path)
            for disk in hardware.disks
        }

    def provision(self, volume: VolumeSettings) -> Iterator[Fault]:
        """Reserve the volume's space on the one suitable disk, or yield why there is not exactly one."""
        subject, request = f"volume {volume.id}", repr(volume)
        matches = select_disks(volume.selector, self._disks, self._system_disk)
        if not volume.is_partition and matches and len(matches) == 1:
            if conflict := self._take_whole_disk(volume, matches[0].dev_path):
                yield Fault(subject, f"needs a whole disk, but {conflict}", _WIPE_HINT, request)
            return
        suitable = [disk for disk in matches or () if not self._obstacle(volume, disk.dev_path)]
        if len(suitable) == 1:
            path = suitable[0].dev_path
            self._free[path] -= volume.max_size or self._free[path]
            self._users.setdefault(path, subject)
            if self._formats.get(path) == MBR:
                yield Fault(subject, f"{path} has MBR partitions, which Talos would overwrite", _WIPE_HINT, request)
        elif matches and not suitable:
            obstacles = "; ".join(self._obstacle(volume, disk.dev_path) for disk in matches)
            hint = "lower minSize, select another disk, or wipe this one if its data is not needed"
            if all(disk.dev_path == self._system_disk for disk in matches):
                hint = f"select another disk, lower minSize, or {EPHEMERAL_LIMIT_HINT}"
            yield Fault(subject, f"needs {format_size(volume.min_size)}, but {obstacles}", hint, request)
        else:
            yield _selector_fault(subject, volume.selector, suitable or matches, request)

    def _take_whole_disk(self, volume: VolumeSettings, path: str) -> str:
        """Reserve a disk, or return what prevents that. Talos reuses the format that it would create."""
        if path in self._users:
            return f"{self._users[path]} uses {path}"
        wanted, found = "luks" if volume.key_types else volume.filesystem or "xfs", self._formats.get(path, "")
        if found not in ("", "swap", wanted):
            return f"{path} is formatted as {found} instead of {wanted}"
        self._users[path], self._free[path] = f"volume {volume.id}", 0
        return ""

    def _obstacle(self, volume: VolumeSettings, path: str) -> str:
        if not volume.is_partition:  # Talos does not choose among several whole disks
            return ""
        if (content := self._formats.get(path, "")) not in ("", "gpt", MBR):
            return f"{path} is formatted as {content}"
        return f"{path} has {format_size(self._free[path])} free" if self._free[path] < volume.min_size else ""


def is_harmless(config: Configuration, name: str, statuses: Mapping[str, VolumeStatus], machine: Hardware) -> bool:
    """Return whether a volume already has the type, the filesystem and the disk of a config, or does not work."""
    status = statuses.get(f"u-{name}")
    if status is None:
        return False
    if status.phase != status.READY:
        return status.phase in (status.FAILED, status.WAITING)
    (volume,) = (document.values for document in config.of_kind("UserVolumeConfig") if document.name == name)
    volume_type = volume.get("volumeType") or "partition"
    if volume_type == "partition" and not status.parent_location:  # Talos finds a former partition by its label.
        return any(content.partition_label == f"u-{name}" for content in machine.contents)
    if not status.location:
        return volume_type == "directory"
    filesystem = str(get(volume, "filesystem", "type") or "xfs").upper()
    if dict(VolumeStatus.Filesystem.items()).get(filesystem) != status.filesystem:
        return False
    if status.parent_location:
        return volume_type == "partition"
    selector = str(get(volume, "provisioning", "diskSelector", "match"))
    disks = select_disks(selector, machine.disks, machine.system_disk) or ()
    return volume_type == "disk" and [disk.dev_path for disk in disks] == [status.location]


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
        return self.grown_size - self.size > _NOTICEABLE

    @override
    def __str__(self) -> str:
        return f"has {self.size / 2**30:.0f} GiB, but its disk has room for {self.grown_size / 2**30:.0f} GiB"


def find_room(
    volume: VolumeSettings, status: hardware.VolumeStatus, contents: Collection[hardware.Content]
) -> VolumeRoom | None:
    """Return the room of a volume, or None unless it is a ready partition.

    Source: Talos v1.14, controllers/block/internal/volumes/grow.go. Talos grows a partition only when it first locates
    it in a boot, and only into the free space right behind it. It opens an encrypted volume and grows the file system
    next. Newer releases also grow an unencrypted one when the size of its disk changes.
    """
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
