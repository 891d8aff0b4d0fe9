"""Change single disks of a VM through the API of qemu-server."""

from collections.abc import Collection, Mapping, Sequence
from http import HTTPStatus

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import Drive, ObservedVm, drives_in, observe_vm

from .disk_tags import WantedDisk
from .observations import POLL_INTERVAL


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
        """Return the disks that the VM has now."""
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
