"""Read the disks in a VM's configuration, and change single ones through the API of qemu-server."""

from collections.abc import Collection, Mapping, Sequence

from talos_stacks.clients.proxmox import Client
from talos_stacks.clients.proxmox_vm import Drive as Drive  # a released name
from talos_stacks.clients.proxmox_vm import drives_in as drives_in  # a released name

from .disk_tags import WantedDisk

_POLL_INTERVAL = 1.0  # seconds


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


class DriveChanges:
    """Gives one VM the wanted disks. No request names any other disk. Methods raise ProxmoxError."""

    def __init__(self, client: Client, host: str, vm_id: int) -> None:
        self._client = client
        self._host = host
        self._vm_id = vm_id

    async def read(self) -> dict[str, Drive]:
        """Return the disks that the VM has now."""
        return drives_in(await self._client.vm_config(self._host, self._vm_id))

    async def detach(self, interface: str) -> None:
        """Detach a disk of the VM's own, which stays as an unused disk."""
        drive = (await self.read()).get(interface)
        if drive and drive.belongs_to(self._vm_id):
            await self._run("POST", "config", {"delete": interface})

    async def apply(self, disk: WantedDisk, *, only_grow: bool = False) -> None:
        """Create a disk, or change its size and, unless ``only_grow`` is set, its cache mode and datastore."""
        drive = (await self.read()).get(disk.interface)
        if drive is None:
            options = {"discard": "on", "iothread": "1", "serial": disk.serial, "ssd": "1", "cache": disk.cache}
            await self._configure(disk.interface, f"{disk.datastore}:{disk.size}", options)
            return
        if not only_grow and disk.cache and disk.cache != drive.cache:
            await self._configure(disk.interface, drive.volume, {**drive.options, "cache": disk.cache})
        if not only_grow and disk.datastore != drive.datastore:
            await self._run("POST", "move_disk", {"disk": disk.interface, "storage": disk.datastore, "delete": "1"})
        if disk.size > drive.size:
            await self._run("PUT", "resize", {"disk": disk.interface, "size": f"{disk.size}G"})

    async def _configure(self, interface: str, volume: str, options: Mapping[str, str | None]) -> None:
        settings = (f"{name}={value}" for name, value in options.items() if value)
        await self._run("POST", "config", {interface: ",".join([volume, *settings])})

    async def _run(self, method: str, endpoint: str, parameters: Mapping[str, str]) -> None:
        path = f"/nodes/{self._host}/qemu/{self._vm_id}/{endpoint}"
        await self._client.run_task(self._host, method, path, _POLL_INTERVAL, parameters)
