"""Predict on which disks Talos would install itself and provision its volumes.

Source: Talos v1.13.9, locate.go, disk.go and format.go in block/internal/volumes, and imager/quirks/partitions.go.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from talos_stacks.clients.talos.hardware import MBR, Disk, Hardware, selector_fields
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
    """Yield the faults of the install disk and of the volumes that do not exist yet."""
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
