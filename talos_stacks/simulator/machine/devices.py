"""The disks and network ports of a simulated machine, and how selectors match them."""

from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from functools import cached_property
from itertools import count
from string import ascii_lowercase
from typing import Any

from talos_stacks.machinery.cel.evaluate import evaluate

MIB, GIB, TIB = 1024**2, 1024**3, 1024**4
ETHERNET = 1
_DISK_TYPES: dict[str, dict[str, object]] = {
    "hdd": {"rotational": True},
    "nvme": {"transport": "nvme"},
    "sd": {"transport": "mmc"},
    "cd": {"cdrom": True},
}


@dataclass(frozen=True)
class Disk:
    """One disk, as ``talosctl get disks`` shows it. ``name`` is its device path, and ``size`` is in bytes."""

    name: str = "/dev/sda"
    size: int = 64 * GIB
    model: str = "LAB-DISK"
    serial: str = ""
    wwid: str = ""
    bus_path: str = "/pci0000:00/0000:00:05.0/virtio2/host2/target2:0:0/2:0:0:0"
    type: str = "ssd"  # any other type is short for a value of `transport`, `rotational` or `cdrom`
    transport: str = "virtio"
    uuid: str = ""
    modalias: str = ""
    symlinks: Sequence[str] = ()
    rotational: bool = False
    readonly: bool = False
    cdrom: bool = False
    slot: str = ""  # where the platform has attached it, which Talos does not report
    persistent: bool = False  # a cloud volume, which keeps its content for the next machine

    def __post_init__(self) -> None:
        vars(self).update(_DISK_TYPES.get(self.type, {}))

    @property
    def identity(self) -> tuple[str, str]:
        """What distinguishes the disks of a VM, whatever their paths and sizes."""
        return self.serial, self.slot or self.bus_path

    @cached_property
    def spec(self) -> dict[str, Any]:
        """The fields of the Disk resource."""
        values = asdict(self) | {"symlinks": [*self.symlinks], "pretty_size": f"{self.size / 10**9:.0f} GB"}
        del values["type"], values["slot"], values["persistent"]
        constant = {"io_size": 512, "sector_size": 512, "sub_system": "/sys/class/block"}
        return {"dev_path": values.pop("name"), **values, **constant}

    def matches(self, selector: str, *, is_system: bool = False) -> bool:
        """Return whether a CEL selector matches. One that the lab cannot evaluate matches every writable disk."""
        result = evaluate(selector, disk=self.spec, system_disk=is_system)
        return not (self.readonly or self.cdrom) if result is None else result


# Recording maintenance-iso: the root file system is on a loop device, and an empty CD-ROM drive is not read-only.
LOOP_DEVICE = Disk("/dev/loop0", 110 * MIB, "", bus_path="/virtual", transport="", readonly=True)
CD_ROM = Disk(
    "/dev/sr0", 0, "QEMU CD-ROM", bus_path="/pci0000:00/0000:00:06.0/virtio3/host0/target0:0:1/0:0:1:0", cdrom=True
)
# Recording proxmox/virtio-scsi-single: the cloud-init drive and an empty one. Neither is read-only.
_DVD_ROM = Disk(size=0, model="QEMU DVD-ROM", modalias="scsi:t-0x05", transport="sata", cdrom=True)
_SATA = "/pci0000:00/0000:00:1f.2"
NOCLOUD_DRIVES = (
    replace(
        _DVD_ROM, name="/dev/sr0", size=4 * MIB, rotational=True, bus_path=f"{_SATA}/ata2/host4/target4:0:0/4:0:0:0"
    ),
    replace(_DVD_ROM, name="/dev/sr1", bus_path=f"{_SATA}/ata4/host6/target6:0:0/6:0:0:0"),
)


@dataclass(frozen=True)
class Port:
    """One physical network port, as ``talosctl get links`` shows it."""

    name: str = "eth0"
    bus_path: str = ""
    mac: str = ""
    driver: str = "virtio_net"
    pciid: str = ""
    vendor: str = ""
    vendor_id: str = ""
    product: str = ""
    product_id: str = ""
    speed_megabits: int = 1000
    alt_names: Sequence[str] = ()

    @cached_property
    def spec(self) -> dict[str, Any]:
        """The fields of the LinkStatus resource that no configuration changes."""
        values = {key: value for key, value in asdict(self).items() if key not in ("name", "mac")}
        addresses = dict.fromkeys(("hardware_addr", "permanent_addr"), bytes.fromhex(self.mac.replace(":", "")))
        return {**values, **addresses, "alt_names": [*self.alt_names], "type": ETHERNET, "kind": "", "link_state": True}

    def matches(self, selector: str) -> bool:
        """Return whether a CEL selector matches. One that the lab cannot evaluate matches every port."""
        return evaluate(selector, link=self.spec) is not False


def free_disk_name(prefix: str, disks: Iterable[Disk]) -> str:
    """Return the path that the kernel gives to the next disk of a driver: /dev/sd, /dev/vd or /dev/nvme."""
    taken = {disk.name for disk in disks}
    letters = (first + second for first in ("", *ascii_lowercase) for second in ascii_lowercase)
    suffixes = (f"{number}n1" for number in count()) if prefix == "/dev/nvme" else letters
    return next(prefix + suffix for suffix in suffixes if prefix + suffix not in taken)
