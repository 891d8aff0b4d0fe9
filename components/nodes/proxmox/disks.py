"""The disks of a VM that the stack changes without the provider: their tags, their changes and their return.

Tags record which of a VM's disks the stack owns, once the provider no longer changes them. The provider's list of
disks then lacks those that were added later, and may have some that the stack does not own.
"""

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Any, get_args

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import Drive, ObservedVm, drives_in, observe_vm
from talos_stacks.core import tokens
from talos_stacks.findings import Path
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.proxmox import DISK_TAG
from talos_stacks.topology.platforms.proxmox.settings import CacheMode

from .observations import POLL_INTERVAL

DETACHED_DISKS = "detachedDisks"
"""The output of ``Platform`` that has ``DetachedDisks.owners``."""
_SPARE_SLOTS = range(30, 0, -1)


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

    def keeping_cache(self, digest: str | None) -> WantedDisk:
        """Return the disk with the cache mode that a digest stands for. Without a key, a disk keeps its mode."""
        variants = (replace(self, kept_cache=mode) for mode in get_args(CacheMode))
        return next((disk for disk in variants if disk.digest == digest), self)

    @property
    def tag(self) -> str:
        """The tag. Proxmox VE stores tags in lowercase, so a plus sign marks each capital letter."""
        serial = re.sub("[A-Z]", r"+\g<0>", self.serial).lower()
        return f"{DISK_TAG}{self.interface}.{self.size}.{self.digest}.{serial}".removesuffix(".")


def taken_slots(
    wanted: Sequence[WantedDisk], owned: Collection[str], drives: Mapping[str, Drive], vm_id: int
) -> list[WantedDisk]:
    """Return the data disks whose interface has a disk of someone else. ``owned`` has the interfaces in the state."""

    def is_taken(disk: WantedDisk) -> bool:
        drive = drives.get(disk.interface)
        if drive is None or drive.serial == disk.serial:  # An interrupted update may have added it.
            return False
        return disk.interface not in owned or not drive.belongs_to(vm_id)

    return list(filter(is_taken, wanted[1:]))


def data_drive(disk: WantedDisk, volume: str) -> Drive:
    """Return a data disk with the options that the stack gives it. A volume such as ``local-lvm:32`` is allocated."""
    return Drive(volume, {}).with_options(discard="on", iothread="1", serial=disk.serial, ssd="1", cache=disk.cache)


class DriveChanges:
    """Gives one VM the wanted disks. No request names any other disk. Methods raise ProxmoxError.

    Proxmox VE keeps a change to the options of a running VM's disk as a pending entry, which names the volume and its
    size. Neither a move nor a resize updates that entry, and the next start applies it. After a move, the VM would then
    point at the deleted source.
    """

    def __init__(self, client: Client, host: str, vm_id: int) -> None:
        self._client = client
        self._host = host
        self._vm_id = vm_id

    async def read(self) -> dict[str, Drive]:
        return (await self._observe()).drives

    async def detach(self, interface: str) -> None:
        """Detach a disk of the VM's own, which stays as an unused disk."""
        drive = (await self.read()).get(interface)
        if drive and drive.belongs_to(self._vm_id):
            await self._run("POST", "config", {"delete": interface})

    async def apply(self, disk: WantedDisk, *, only_grow: bool = False, volume: str = "") -> None:
        """Create a disk, or change its size and, unless ``only_grow`` is set, its cache mode and datastore.

        ``volume`` is an unused disk of the VM, which is attached instead of a new one.
        """
        vm = await self._observe()
        if disk.interface not in vm.drives:
            vm = await self._configure(disk.interface, data_drive(disk, volume or f"{disk.datastore}:{disk.size}"))
        if not only_grow:
            vm = await self._set_cache(disk, vm)
            vm = await self._move(disk, vm)
        await self._grow(disk, vm)

    async def _set_cache(self, disk: WantedDisk, vm: ObservedVm) -> ObservedVm:
        drive = _next_drive(vm, disk.interface)
        if disk.cache is None or disk.cache == drive.cache:
            return vm
        _require_stopped(vm, disk.interface)
        return await self._configure(disk.interface, drive.with_options(cache=disk.cache))

    async def _move(self, disk: WantedDisk, vm: ObservedVm) -> ObservedVm:
        drive = _next_drive(vm, disk.interface)
        if disk.datastore == drive.datastore:
            return vm
        _require_stopped(vm, disk.interface)
        if disk.interface in vm.pending:  # Any write to the configuration of a stopped VM applies what is pending.
            vm = await self._configure(disk.interface, drive)
        if disk.interface in vm.pending:
            raise _refusal(f"{disk.interface} of VM {vm.vm_id} has a pending change that could not be applied")
        parameters = {"disk": disk.interface, "storage": disk.datastore, "delete": "1"}
        if digest := vm.config.get("digest"):  # Proxmox VE then rejects the move if the VM has changed since.
            parameters["digest"] = digest
        await self._run("POST", "move_disk", parameters)
        return await self._observe()

    async def _grow(self, disk: WantedDisk, vm: ObservedVm) -> None:
        pending = _next_drive(vm, disk.interface)
        if disk.size > vm.drives[disk.interface].size:
            await self._run("PUT", "resize", {"disk": disk.interface, "size": f"{disk.size}G"})
        if disk.interface in vm.pending and disk.size > pending.size:
            await self._configure(disk.interface, pending.with_options(size=f"{disk.size}G"))

    async def _observe(self) -> ObservedVm:
        return await observe_vm(self._client, self._host, self._vm_id)

    async def _configure(self, interface: str, drive: Drive) -> ObservedVm:
        await self._run("POST", "config", {interface: drive.text})
        return await self._observe()

    async def _run(self, method: str, endpoint: str, parameters: Mapping[str, str]) -> None:
        path = f"/nodes/{self._host}/qemu/{self._vm_id}/{endpoint}"
        await self._client.run_task(self._host, method, path, POLL_INTERVAL, parameters)


def _next_drive(vm: ObservedVm, interface: str) -> Drive:
    """Return an attached disk with its pending options."""
    if interface not in vm.drives or interface in vm.replaced_drives:
        raise _refusal(f"a pending change of VM {vm.vm_id} attaches or detaches {interface}")
    return drives_in(vm.next_config)[interface]


def _require_stopped(vm: ObservedVm, interface: str) -> None:
    if vm.is_running:
        raise _refusal(f"VM {vm.vm_id} has started again, and {interface} changes only while it is off")


def _refusal(message: str) -> ProxmoxError:
    return ProxmoxError(HTTPStatus.CONFLICT, message)


class DetachedDisks:
    """The owners of the VMs' unused disks.

    Proxmox VE keeps a detached disk as ``unusedN``, without its slot and its serial number. So ``Platform`` stores
    which volume each disk belonged to when an update detaches it.
    """

    def __init__(self, state: Sequence[Resource], nodes: Collection[str]) -> None:
        """``nodes`` names those that keep their VMs."""
        stored = StateIndex(state).outputs(tokens.PROXMOX_PLATFORM).get(DETACHED_DISKS) or {}
        self.owners: dict[str, dict[str, str]] = {name: dict(stored[name]) for name in stored if name in nodes}
        """By node and volume ID, the serial number that a disk had, or its interface if it had none."""

    def update(
        self, name: str, vm: ObservedVm, owned: Mapping[str, Mapping[str, Any]], wanted: Sequence[WantedDisk]
    ) -> None:
        """Forget the disks that a VM no longer has, and add those that it loses. ``owned`` has the state's disks."""
        existing = {drive.volume for drive in (*vm.drives.values(), *vm.unused_drives.values())}
        owners = dict(self.owners.pop(name, {}))
        kept = {disk.interface for disk in wanted}
        for interface, disk in owned.items():
            owner = disk.get("serial") or interface
            if interface not in vm.drives:  # It was detached in Proxmox VE, or by an interrupted update.
                owners.setdefault(f"{disk.get('datastoreId')}:{disk.get('pathInDatastore')}", owner)
            elif interface not in kept:
                owners[vm.drives[interface].volume] = owner
        if owners := {volume: owner for volume, owner in owners.items() if volume in existing}:
            self.owners[name] = owners

    def is_of(self, name: str, volume: str, disk: WantedDisk) -> bool:
        """Return whether a volume ID is known to have been this disk of a node."""
        return self.owners.get(name, {}).get(volume) in (disk.serial, disk.interface)

    def old_volume(self, name: str, vm: ObservedVm, disk: WantedDisk) -> str:
        """Return the ID of the unused disk that a volume had, or an empty string."""
        volumes = (drive.volume for drive in vm.unused_drives.values())
        return next((volume for volume in volumes if self.is_of(name, volume, disk)), "")

    def describe_doubt(self, name: str, vm: ObservedVm, disk: WantedDisk, *, has_rival: bool) -> tuple[str, str] | None:
        """Return a problem and a hint if a volume's data may be on an unused disk whose owner is unknown.

        ``has_rival`` says that another volume lacks its disk too.
        """
        owners = self.owners.get(name, {})
        unknown = {key: drive.volume for key, drive in vm.unused_drives.items() if drive.volume not in owners}
        if not unknown:
            return None
        key, volume = next(iter(unknown.items()))
        spare = next(f"scsi{slot}" for slot in _SPARE_SLOTS if f"scsi{slot}" not in {*vm.config, disk.interface})
        problem = (
            f"would get an empty disk, but its data may be on an unused disk of {name}: {', '.join(unknown.values())}"
        )
        # A pasted command must not give a volume the data of another one, or attach one disk to two slots.
        choice, argument = volume, volume
        if has_rival or len(unknown) > 1:
            choice, argument = "the DISK that has its data", "DISK"
        hint = (
            f"to give it {choice}, run `qm set {vm.vm_id} --{disk.interface} {data_drive(disk, argument).text}`; for an"
            f" empty disk, first keep the unused one at a spare slot with `qm set {vm.vm_id} --{spare} {volume}`, or"
            f" delete {key} with its data in the VM's Hardware tab"
        )
        return problem, hint
