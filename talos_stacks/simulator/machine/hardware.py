"""The hardware of a simulated machine, and how selectors match its disks and network ports."""

import hashlib
import ipaddress
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, fields, replace
from functools import cached_property
from itertools import count
from string import ascii_lowercase
from typing import Any

from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.topology.talos_platforms import TALOS_PLATFORMS

MIB, GIB, TIB = 1024**2, 1024**3, 1024**4
ETHERNET = 1
_DISK_TYPES: dict[str, dict[str, object]] = {
    "hdd": {"rotational": True},
    "nvme": {"transport": "nvme"},
    "sd": {"transport": "mmc"},
    "cd": {"cdrom": True},
}

INSTALL_DISK, DATA_DISKS, PORTS = ANY_DEVICE = ("install-disk", "data-disks", "ports")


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
_LOOP_DEVICE = Disk("/dev/loop0", 110 * MIB, "", bus_path="/virtual", transport="", readonly=True)
_CD_ROM = Disk(
    "/dev/sr0", 0, "QEMU CD-ROM", bus_path="/pci0000:00/0000:00:06.0/virtio3/host0/target0:0:1/0:0:1:0", cdrom=True
)
# Recording proxmox/virtio-scsi-single: the cloud-init drive and an empty one. Neither is read-only.
_DVD_ROM = Disk(size=0, model="QEMU DVD-ROM", modalias="scsi:t-0x05", transport="sata", cdrom=True)
_SATA = "/pci0000:00/0000:00:1f.2"
_NOCLOUD_DRIVES = (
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


_DRIVES = {"metal": (_CD_ROM,), "nocloud": _NOCLOUD_DRIVES}


class HardwareError(ValueError):
    """The hardware description is invalid."""


@dataclass(frozen=True)
class Hardware:
    """A machine before anything is installed.

    Attributes:
        public_address: A second address that leads to the machine.
        zone: The zone of a Scaleway Instance, which may boot the image of another platform.
        user_data: The user data of a Scaleway Instance, which is empty if it has none. None on other platforms.
        disks: The disks. A preinstalled Talos is on the first.
        assumes: The kinds of devices that the lab makes fit a configuration. By default, those that are not described.
        memory: The memory in MiB.
        architecture: The CPU architecture, as Talos and Go name it.
        uefi: Whether the firmware is UEFI, for which Talos installs systemd-boot rather than GRUB.
        secure_boot: Whether the machine was created from a Secure Boot image, whose keys count as enrolled.
        tpm: Whether the machine lists a TPM 2.0 device. Nothing is sealed with it.
        boot_media: Whether the machine can boot Talos from an ISO or the network when its disk is empty. On any
            platform but ``metal``, the disk comes from an image: Talos is preinstalled, and nothing boots after a wipe.
        from_iso: Whether the machine has booted the ISO of such a platform instead.
        dhcp: Whether the machine gets its address in maintenance mode without an ``ip=`` kernel argument.
    """

    uuid: str
    name: str
    address: str
    platform: str = "metal"
    public_address: str = ""
    zone: str = ""
    user_data: str | None = None
    disks: tuple[Disk, ...] = (Disk(),)
    mac: str = ""
    ports: tuple[Port, ...] = (Port(),)
    assumes: tuple[str, ...] = ()
    talos_version: str = "v1.13.9"  # the release of the recordings; a lab passes its stack's version
    schematic: str = ""
    memory: int = 4096
    architecture: str = "amd64"
    boot_media: bool = True
    from_iso: bool = False
    dhcp: bool = True
    uefi: bool = False
    secure_boot: bool = False
    tpm: bool = False
    model: str = "Simulated machine"
    serial: str = ""

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> Hardware:
        """Parse plain data, rejecting unknown and missing keys. ``boot_media`` defaults by platform."""
        values = {**_checked_attributes(raw, Hardware)}
        if missing := [key for key in ("uuid", "name", "address") if not raw.get(key)]:
            raise HardwareError(f"hardware: missing required key {', '.join(missing)}")
        if values.get("platform", "metal") not in TALOS_PLATFORMS:
            raise HardwareError(
                f"platform {values['platform']!r} is not simulated; valid platforms: {', '.join(TALOS_PLATFORMS)}"
            )
        for address in filter(None, (values["address"], values.get("public_address"))):
            try:
                ipaddress.ip_address(str(address))
            except ValueError as error:
                raise HardwareError(f"hardware address {address!r} is not an IP address") from error
        disks, ports = values.get("disks"), values.pop("ports", ())
        undescribed = (kind for kind in ANY_DEVICE if not (ports if kind == PORTS else disks))
        values["assumes"] = tuple(values.get("assumes", undescribed))
        values["disks"] = tuple(map(read_disk, disks or [{}]))
        values.setdefault("boot_media", values.get("platform", "metal") == "metal" or values.get("from_iso", False))
        hardware = cls(**values, ports=())
        # The first port is that of the node network. A cloud's public link has the lower name.
        for port in ports or ([{"name": "eth1"}, {}] if hardware.has_public_link else [{}]):
            added = port if isinstance(port, Port) else replace(hardware.next_port, **_checked_attributes(port, Port))
            hardware = replace(hardware, ports=(*hardware.ports, added))
        return hardware

    @property
    def block_devices(self) -> list[Disk]:
        """The disks as Talos lists them: by name, with a loop device and the drive for an ISO or cloud-init."""
        drives = _DRIVES.get(self.platform, ())
        by_name = {disk.name: disk for disk in (_LOOP_DEVICE, *drives, *self.disks)}
        return [by_name[name] for name in sorted(by_name)]

    @property
    def next_port(self) -> Port:
        """A further port, with a name, a bus path and a MAC address of its own."""
        slot, taken = len(self.ports), {port.name for port in self.ports}
        name = next(name for number in count() if (name := f"eth{number}") not in taken)
        mac = f"02:{hashlib.sha256(self.uuid.encode()).digest()[:4].hex(':')}:{slot:02x}"
        return Port(name, f"0000:00:{0x12 + slot:02x}.0", mac if slot else self.mac or mac)

    @property
    def preinstalled(self) -> bool:
        """Whether the disk comes with Talos installed."""
        return not (self.from_iso or TALOS_PLATFORMS[self.platform].boots_iso)

    @property
    def has_public_link(self) -> bool:
        """Whether the public address is on the last port, which then has the default route, and not behind NAT."""
        return bool(self.public_address) and self.preinstalled and not TALOS_PLATFORMS[self.platform].has_nat

    @property
    def default_hostname(self) -> str:
        """The hostname if none is configured: from the platform, else the one that Talos generates."""
        digest = hashlib.sha256(self.uuid.encode()).hexdigest()
        return self.name if self.preinstalled else f"talos-{digest[:3]}-{digest[3:6]}"


def read_disk(raw: object) -> Disk:
    """Parse plain data, rejecting unknown keys."""
    return raw if isinstance(raw, Disk) else Disk(**_checked_attributes(raw, Disk))


def _checked_attributes(raw: object, device: type[Disk | Port | Hardware]) -> Mapping[str, Any]:
    if device is Port and isinstance(raw, str):
        return {"bus_path": raw}
    name = device.__name__.lower()
    if not isinstance(raw, Mapping):
        raise HardwareError(f"{name}: expected a mapping, got {type(raw).__name__}")
    valid_keys = {item.name for item in fields(device)}
    if unknown := sorted(set(raw) - valid_keys):
        raise HardwareError(f"{name}: unknown key {', '.join(unknown)}; valid keys: {', '.join(sorted(valid_keys))}")
    return raw
