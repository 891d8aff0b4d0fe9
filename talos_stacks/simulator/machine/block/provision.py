"""Locate or create the partition of one volume, then encrypt and format it.

The rules and the errors are those of Talos v1.13.9, controllers/block/internal/volumes.
"""

from talos_stacks.simulator.machine.block.partitions import Partition, Partitions
from talos_stacks.simulator.machine.block.volume_config import DISK, Volume
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.machine_state import MachineState

_NO_SPACE, _WRONG_FORMAT, _OTHER = _REASONS = ("not enough space", "wrong format", "other issues")


class VolumeError(Exception):
    """A volume fails with this message."""


def locate(volume: Volume, machine: MachineState) -> Partition | None:
    """Find a partition by its label, whatever the selector says (locate.go), and grow it if it is last (grow.go)."""
    partitions = machine.partitions
    if volume.type == DISK:
        return _whole_disk(volume, machine)
    partition = partitions.find(volume.id)
    if partition and volume.grow and partition is partitions.on(partition.disk)[-1]:
        disk = next(disk for disk in machine.hardware.disks if disk.name == partition.disk)
        partition.size = max(partition.size, volume.size_in(partition.size + partitions.free_space(disk)))
    return partition


def create(volume: Volume, machine: MachineState) -> Partition:
    """Create a partition on the first matching disk that can take it (locate.go)."""
    reasons, partitions = [], machine.partitions
    for disk in _candidates(volume, machine):
        if not (reason := _rejection(volume, disk, partitions)):
            if (size := volume.size_in(partitions.free_space(disk))) < 0:
                raise VolumeError(
                    "error creating partition: error resolving max size: partition size cannot be negative"
                )
            return partitions.add(disk.name, volume.id, size)
        reasons.append(reason)
    counts = ", ".join(f"{reasons.count(reason)} have {reason}" for reason in _REASONS)
    raise VolumeError(f"no disks matched for volume ({len(reasons)} matched selector): {counts}")


def prepare(volume: Volume, partition: Partition) -> None:
    """Encrypt and format an empty partition. Existing contents must be of the right kind (encrypt.go, format.go)."""
    if volume.keys:
        if partition.format not in ("", "luks"):
            raise VolumeError(f"block dev type mismatch: {partition.format} != luks")
        partition.is_encrypted = True
    if volume.filesystem:
        found = partition.filesystem if volume.keys else partition.format
        if found not in ("", "swap", volume.filesystem):
            raise VolumeError(f"filesystem type mismatch: {found} != {volume.filesystem}")
        partition.filesystem = volume.filesystem


def _candidates(volume: Volume, machine: MachineState) -> list[Disk]:
    writable = (disk for disk in machine.hardware.block_devices if not disk.readonly)
    system = machine.partitions.system_disk
    if disks := [disk for disk in writable if disk.matches(volume.selector, is_system=disk.name == system)]:
        return disks
    raise VolumeError("no disks matched selector for volume")


def _whole_disk(volume: Volume, machine: MachineState) -> Partition:
    disk, *others = disks = _candidates(volume, machine)
    if others:
        names = " ".join(disk.name for disk in disks)
        raise VolumeError(f"multiple disks matched locator for disk volume; matched disks: [{names}]")
    if machine.partitions.format_of(disk.name) == "gpt":
        return Partition(disk.name, 0, "", disk.size, "gpt")
    return next(iter(machine.partitions.on(disk.name)), None) or machine.partitions.add(disk.name, "", disk.size)


def _rejection(volume: Volume, disk: Disk, partitions: Partitions) -> str:
    """Source: ``CheckDiskForProvisioning`` in disk.go. A drive without a medium cannot be probed."""
    if disk.cdrom:
        return _WRONG_FORMAT if disk.size else _OTHER
    if partitions.format_of(disk.name) not in ("", "gpt"):
        return _WRONG_FORMAT
    return _NO_SPACE if partitions.free_space(disk) < volume.min_size else ""
