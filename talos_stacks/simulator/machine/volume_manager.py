"""Provision the volumes of a machine, and keep the status of each during one boot.

The rules and the errors are those of Talos v1.13.9, controllers/block/internal/volumes.
"""

import asyncio
from collections.abc import Iterable

from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec as Status
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import releases, settings
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.hardware import DATA_DISKS, Disk
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.partitions import (
    DIRECTORY,
    DISK,
    EXISTING,
    EXTERNAL,
    TMPFS,
    Partition,
    Partitions,
    Volume,
    volumes,
)

_NO_SPACE, _WRONG_FORMAT, _OTHER = _REASONS = ("not enough space", "wrong format", "other issues")


class VolumeError(Exception):
    """A volume fails with this message."""


def _locate(volume: Volume, machine: MachineState) -> Partition | None:
    """Find a partition by its label, whatever the selector says (locate.go), and grow it if it is last (grow.go)."""
    partitions = machine.partitions
    if volume.type == DISK:
        return _whole_disk(volume, machine)
    partition = partitions.find(volume.id)
    if partition:
        _grow(volume, partition, machine)
    return partition


def _grow(volume: Volume, partition: Partition, machine: MachineState) -> None:
    partitions = machine.partitions
    if volume.grow and partition is partitions.on(partition.disk)[-1]:
        disk = next(disk for disk in machine.hardware.disks if disk.name == partition.disk)
        partition.size = max(partition.size, volume.size_in(partition.size + partitions.free_space(disk)))


def _create(volume: Volume, machine: MachineState) -> Partition:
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


def _prepare(volume: Volume, partition: Partition) -> None:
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


class VolumeManager:
    """Provisions volumes and retries those that fail. Until the next boot, a ready volume at most grows."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._volumes: list[Volume] = []
        self._task: asyncio.Task[None] | None = None
        self._disk_sizes: dict[str, int] = {}
        self.statuses: dict[str, Status] = {}

    @property
    def can_boot(self) -> bool:
        """Whether the system volumes are ready. The boot sequence waits for no user volume."""
        return all(self._is_ready(volume) for volume in self._volumes if volume.is_system)

    @property
    def holds_tpm_lock(self) -> bool:
        """Whether a volume with a TPM key keeps the container runtime from starting."""
        if releases.release(self._session.entry.version) < releases.TPM_LOCK:
            return False
        statuses = (self.statuses.get(volume.id) for volume in self._volumes if "tpm" in volume.keys)
        return any(status is None or status.phase not in (Status.READY, Status.MISSING) for status in statuses)

    def reconcile(self) -> None:
        """React to a new configuration or new disks. A new user volume has no status at first."""
        if self._session.ended_with.done():
            return
        self._volumes = volumes(self._session.settings, self._session.entry.version)
        self.statuses = {volume.id: self.statuses[volume.id] for volume in self._volumes if volume.id in self.statuses}
        self._grow_with_disks()
        self._advance(volume for volume in self._volumes if volume.is_system)
        if self._task:
            self._task.cancel()
        if self._session.configured:
            self._task = self._session.spawn(self._run())

    def _grow_with_disks(self) -> None:
        """Grow the ready partitions on each disk whose size has changed. A higher limit alone waits for a boot."""
        machine = self._session.machine
        sizes = {disk.name: disk.size for disk in machine.hardware.disks}
        resized = {name for name, size in sizes.items() if self._disk_sizes.get(name, size) != size}
        self._disk_sizes = sizes
        if releases.minor(self._session.entry.version) < releases.LIVE_GROWTH:
            return
        for volume in filter(self._is_ready, self._volumes):
            partition = machine.partitions.find(volume.id)
            if partition and partition.disk in resized and not volume.keys:
                _grow(volume, partition, machine)
                self.statuses[volume.id].size = partition.size

    async def _run(self) -> None:
        delay = settings.VOLUME
        while not all(map(self._is_ready, self._volumes)):
            await self._session.clock.sleep(delay)
            if self._session.ended_with.done():  # a reset may have wiped the disks
                return
            self._advance(self._volumes)
            delay = settings.VOLUME_RETRY

    def _is_ready(self, volume: Volume) -> bool:
        return volume.id in self.statuses and self.statuses[volume.id].phase == Status.READY

    def _advance(self, pending: Iterable[Volume]) -> None:
        """A volume that is not ready keeps all later ones from being created (``fullyProvisionedWave``)."""
        can_create = True
        for volume in pending:
            if self._is_ready(volume):
                continue
            status = Status()
            try:
                status.phase = self._provision(volume, status, can_create)
            except VolumeError as error:
                status.phase, status.error_message = Status.FAILED, str(error)
                if status != self.statuses.get(volume.id) and self._session.machine.disk.installed:
                    self._session.record(JournalEvent.VOLUME_FAILED, volume=volume.id, why=str(error))
            self.statuses[volume.id] = status
            can_create &= status.phase == Status.READY or not volume.needs_disk

    def _provision(self, volume: Volume, status: Status, can_create: bool) -> Status.Phase.ValueType:
        """Fill in the status as far as the volume gets, and return its phase."""
        machine = self._session.machine
        if volume.type in (DIRECTORY, EXTERNAL, TMPFS):
            return Status.READY
        partition = _locate(volume, machine)
        if not partition and volume.type == EXISTING:
            return Status.READY if not volume.is_system and DATA_DISKS in machine.hardware.assumes else Status.MISSING
        if not partition and not can_create:
            return Status.WAITING
        partition = partition or _create(volume, machine)
        status.location, status.size = partition.path, partition.size
        status.parent_location = partition.disk if partition.number else ""
        if not volume.is_system and machine.fault("volume-fails"):
            raise VolumeError("error probing disk: input/output error")
        if volume.id != "STATE" or not partition.format:  # STATE is opened before the configuration on it is read
            _prepare(volume, partition)
        status.filesystem = Status.Filesystem.Value(volume.filesystem.upper() or "NO_FILESYSTEM")
        if partition.is_encrypted:
            status.encryption_provider = Status.LUKS2
            status.configured_encryption_keys.extend(volume.keys)
        return Status.READY
