"""The status of each volume during one boot. Source: Talos v1.13.9, controllers/block/volume_manager.go."""

import asyncio
from collections.abc import Iterable

from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec as Status
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.block import provision
from talos_stacks.simulator.machine.block.volume_config import DIRECTORY, EXISTING, EXTERNAL, Volume, volumes
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.hardware import DATA_DISKS


class VolumeManager:
    """Provisions volumes and retries those that fail. A ready volume stays as it is until the next boot."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._volumes: list[Volume] = []
        self._task: asyncio.Task[None] | None = None
        self.statuses: dict[str, Status] = {}

    @property
    def can_boot(self) -> bool:
        """Whether the system volumes are ready. Nothing waits for a user volume."""
        return all(self._is_ready(volume) for volume in self._volumes if volume.is_system)

    def reconcile(self) -> None:
        """React to a new configuration or new disks. A new user volume has no status at first."""
        if self._session.ended_with.done():
            return
        self._volumes = volumes(self._session.settings, self._session.entry.version)
        self.statuses = {volume.id: self.statuses[volume.id] for volume in self._volumes if volume.id in self.statuses}
        self._advance(volume for volume in self._volumes if volume.is_system)
        if self._task:
            self._task.cancel()
        if self._session.configured:
            self._task = self._session.spawn(self._run())

    async def _run(self) -> None:
        delay = durations.VOLUME
        while not all(map(self._is_ready, self._volumes)):
            await self._session.clock.sleep(delay)
            if self._session.ended_with.done():  # a reset may have wiped the disks
                return
            self._advance(self._volumes)
            delay = durations.VOLUME_RETRY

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
            except provision.VolumeError as error:
                status.phase, status.error_message = Status.FAILED, str(error)
                if status != self.statuses.get(volume.id) and self._session.machine.disk.installed:
                    self._session.record(JournalEvent.VOLUME_FAILED, volume=volume.id, why=str(error))
            self.statuses[volume.id] = status
            can_create &= status.phase == Status.READY or not volume.needs_disk

    def _provision(self, volume: Volume, status: Status, can_create: bool) -> "Status.Phase.ValueType":
        """Fill in the status as far as the volume gets, and return its phase."""
        machine = self._session.machine
        if volume.type in (DIRECTORY, EXTERNAL):
            return Status.READY
        partition = provision.locate(volume, machine)
        if not partition and volume.type == EXISTING:
            return Status.READY if not volume.is_system and DATA_DISKS in machine.hardware.assumes else Status.MISSING
        if not partition and not can_create:
            return Status.WAITING
        partition = partition or provision.create(volume, machine)
        status.location, status.size = partition.path, partition.size
        status.parent_location = partition.disk if partition.number else ""
        if not volume.is_system and machine.fault("volume-fails"):
            raise provision.VolumeError("error probing disk: input/output error")
        if volume.id != "STATE" or not partition.format:  # STATE is opened before the configuration on it is read
            provision.prepare(volume, partition)
        status.filesystem = Status.Filesystem.Value(volume.filesystem.upper() or "NO_FILESYSTEM")
        if partition.is_encrypted:
            status.encryption_provider = Status.LUKS2
            status.configured_encryption_keys.extend(volume.keys)
        return Status.READY
