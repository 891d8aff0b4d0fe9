"""Read the disks in a VM's configuration, and change single ones through the API of qemu-server."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.proxmox import Client

from .disk_tags import WantedDisk

_INTERFACE = re.compile(r"(ide|sata|scsi|virtio)\d+")
_GIB_PER_UNIT = {"": 2**-30, "K": 2**-20, "M": 2**-10, "G": 1, "T": 2**10}
_POLL_INTERVAL = 1.0  # seconds


@dataclass(frozen=True)
class Drive:
    """An attached disk. ``volume`` is ``DATASTORE:NAME``, or the path of a device that is passed through."""

    volume: str
    options: Mapping[str, str]

    @classmethod
    def parse(cls, text: str) -> "Drive":
        """Parse a value such as ``local-lvm:vm-100-disk-0,size=32G``."""
        volume, *options = text.split(",")
        return cls(volume, dict(option.partition("=")[::2] for option in options))

    @property
    def datastore(self) -> str:
        """The datastore, or an empty string for a device."""
        return "" if self.volume.startswith("/") else self.volume.partition(":")[0]

    @property
    def size(self) -> int:
        """The size in whole GiB, rounded down as the provider does."""
        size = re.fullmatch(r"([\d.]+)([KMGT]?)", self.options.get("size", ""))
        return int(float(size[1]) * _GIB_PER_UNIT[size[2]]) if size else 0

    @property
    def cache(self) -> str:
        """The cache mode."""
        return self.options.get("cache", "none")

    @property
    def serial(self) -> str:
        """The serial number, or an empty string."""
        return self.options.get("serial", "")

    def belongs_to(self, vm_id: int) -> bool:
        """Return whether Proxmox VE deletes the volume with this VM. A CSI driver names its volumes after another."""
        return bool(self.datastore) and re.search(rf"[:/]vm-{vm_id}-", self.volume) is not None


def drives_in(config: Mapping[str, Any]) -> dict[str, Drive]:
    """Return a VM's disks by interface, without CD-ROM and cloud-init drives."""
    drives = {key: Drive.parse(config[key]) for key in sorted(config) if _INTERFACE.fullmatch(key)}
    return {key: drive for key, drive in drives.items() if drive.options.get("media") != "cdrom"}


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
