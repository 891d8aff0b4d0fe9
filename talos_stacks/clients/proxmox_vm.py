"""Read all that Proxmox VE knows about one VM. Every decision about a VM derives from this observation."""

import asyncio
import base64
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

lazy from talos_stacks.clients.proxmox import Client

_INTERFACE = re.compile(r"(ide|sata|scsi|virtio)\d+")
_UNUSED = re.compile(r"unused\d+")
_GIB_PER_UNIT = {"": 2**-30, "K": 2**-20, "M": 2**-10, "G": 1, "T": 2**10}
_CONSOLE_TASKS = frozenset({"spiceproxy", "termproxy", "vncproxy"})
"""The tasks of an open console. They last for hours, and do not keep the VM from changing."""


@dataclass(frozen=True)
class Drive:
    """A disk. ``volume`` is ``DATASTORE:NAME``, or the path of a device that is passed through."""

    volume: str
    options: Mapping[str, str]

    @classmethod
    def parse(cls, text: str) -> Drive:
        """Parse a value such as ``local-lvm:vm-100-disk-0,size=32G``."""
        volume, *options = text.split(",")
        return cls(volume, dict(option.partition("=")[::2] for option in options))

    @property
    def datastore(self) -> str:
        """The datastore, or an empty string for a device."""
        return "" if self.volume.startswith("/") else self.volume.partition(":")[0]

    @property
    def size(self) -> int:
        """The size in whole GiB, rounded down as the provider does. An unused disk has no size in the configuration."""
        size = re.fullmatch(r"([\d.]+)([KMGT]?)", self.options.get("size", ""))
        return int(float(size[1]) * _GIB_PER_UNIT[size[2]]) if size else 0

    @property
    def cache(self) -> str:
        return self.options.get("cache", "none")

    @property
    def serial(self) -> str:
        return self.options.get("serial", "")

    @property
    def text(self) -> str:
        return ",".join([self.volume, *(f"{name}={value}" for name, value in self.options.items())])

    def with_options(self, **options: str | None) -> Drive:
        """Return the drive with other options. None keeps an option as it is."""
        return Drive(self.volume, {**self.options, **{name: value for name, value in options.items() if value}})

    def belongs_to(self, vm_id: int) -> bool:
        """Return whether Proxmox VE deletes the volume with this VM. A CSI driver names its volumes after another."""
        return bool(self.datastore) and re.search(rf"[:/]vm-{vm_id}-", self.volume) is not None


def drives_in(config: Mapping[str, Any]) -> dict[str, Drive]:
    """Return a VM's attached disks by interface, without CD-ROM and cloud-init drives."""
    drives = {key: Drive.parse(config[key]) for key in sorted(config) if _INTERFACE.fullmatch(key)}
    return {key: drive for key, drive in drives.items() if drive.options.get("media") != "cdrom"}


@dataclass(frozen=True)
class VmTask:
    """A task that is running for a VM."""

    upid: str
    kind: str
    """Its type in Proxmox VE, such as ``qmmove``."""


@dataclass(frozen=True)
class ObservedVm:
    """A VM at one moment."""

    vm_id: int
    host: str
    config: Mapping[str, Any]
    """The configuration that is in effect."""
    pending: Mapping[str, Any] = field(default_factory=dict)
    """The values that the next start applies. None stands for a key that it deletes."""
    is_running: bool = False
    ha_state: str | None = None
    """The state of its HA resource, such as ``started``, ``stopped`` or ``error``. None if HA does not manage it."""
    snapshots: Sequence[str] = ()
    tasks: Sequence[VmTask] = ()

    @property
    def next_config(self) -> dict[str, Any]:
        """The configuration after the next start."""
        return {key: value for key, value in {**self.config, **self.pending}.items() if value is not None}

    @property
    def name(self) -> str:
        return str(self.config.get("name", ""))

    @property
    def lock(self) -> str:
        """What has locked the configuration, such as ``backup``, or an empty string. A disk move sets no lock."""
        return str(self.config.get("lock", ""))

    @property
    def is_protected(self) -> bool:
        """Whether Proxmox VE rejects the deletion of the VM and of its disks."""
        return bool(int(self.config.get("protection", 0)))

    @property
    def is_ha_managed(self) -> bool:
        """Whether HA decides if the VM runs. It then starts the VM again within seconds after its guest's shutdown."""
        return self.ha_state not in (None, "ignored")

    @property
    def cores(self) -> int:
        """The cores of each socket."""
        return int(self.config.get("cores", 1))

    @property
    def memory(self) -> int:
        """The memory in MiB."""
        return int(str(self.config.get("memory", 512)).removeprefix("current="))

    @property
    def tags(self) -> set[str]:
        return set(re.findall(r"[^;, ]+", str(self.config.get("tags", ""))))

    @property
    def replaced_drives(self) -> dict[str, Drive]:
        """The attached disks that a pending change detaches at the next start, or replaces with another volume."""
        after = {interface: drive.volume for interface, drive in drives_in(self.next_config).items()}
        return {interface: drive for interface, drive in self.drives.items() if after.get(interface) != drive.volume}

    @property
    def drives(self) -> dict[str, Drive]:
        return drives_in(self.config)

    @property
    def unused_drives(self) -> dict[str, Drive]:
        """The detached disks by key, such as ``unused0``."""
        return {key: Drive.parse(self.config[key]) for key in sorted(self.config) if _UNUSED.fullmatch(key)}

    @property
    def smbios(self) -> dict[str, str]:
        """The SMBIOS fields. With ``base64=1``, Proxmox VE stores every field but the UUID encoded."""
        items = str(self.config.get("smbios1", "")).split(",")
        fields = dict(item.partition("=")[::2] for item in items if item)
        if fields.pop("base64", None) != "1":
            return fields
        for name in fields.keys() - {"uuid"}:
            fields[name] = base64.b64decode(fields[name]).decode(errors="replace")
        return fields

    @property
    def uuid(self) -> str:
        """The SMBIOS UUID in lowercase, or an empty string."""
        return self.smbios.get("uuid", "").lower()


async def observe_vm(client: Client, host: str, vm_id: int) -> ObservedVm:
    """Read a VM on its host. Raises ProxmoxError."""
    path = f"/nodes/{host}/qemu/{vm_id}"
    # The tasks are read first. If one ends meanwhile, the configuration then has its result.
    active = await client.get(f"/nodes/{host}/tasks", source="active", vmid=vm_id)
    entries, status = await asyncio.gather(client.get(f"{path}/pending"), client.get(f"{path}/status/current"))
    config = {entry["key"]: entry["value"] for entry in entries if "value" in entry}
    pending = {entry["key"]: entry.get("pending") for entry in entries if "pending" in entry or entry.get("delete")}
    snapshots = await client.get(f"{path}/snapshot")
    ha = status.get("ha") or {}
    return ObservedVm(
        vm_id,
        host,
        config,
        pending,
        is_running=status["status"] != "stopped",
        # The state is null until the HA manager has seen a new resource (get_service_status in PVE/HA/Config.pm).
        ha_state=(ha.get("state") or "started") if ha.get("managed") else None,
        snapshots=[snapshot["name"] for snapshot in snapshots if snapshot["name"] != "current"],
        tasks=[VmTask(task["upid"], task["type"]) for task in active if task["type"] not in _CONSOLE_TASKS],
    )
