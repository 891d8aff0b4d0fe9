"""The hardware of a simulated machine."""

import hashlib
import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from itertools import count
from typing import Any

from talos_stacks.simulator.machine.devices import CD_ROM, LOOP_DEVICE, NOCLOUD_DRIVES, Disk, Port

PLATFORMS = ("metal", "nocloud", "openstack", "scaleway")
INSTALL_DISK, DATA_DISKS, PORTS = ANY_DEVICE = ("install-disk", "data-disks", "ports")
_DRIVES = {"metal": (CD_ROM,), "nocloud": NOCLOUD_DRIVES}


class HardwareError(ValueError):
    """The hardware description is invalid."""


@dataclass(frozen=True)
class Hardware:
    """A machine before anything is installed.

    Attributes:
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
        dhcp: Whether the machine gets its address in maintenance mode without an ``ip=`` kernel argument.
    """

    uuid: str
    name: str
    address: str
    platform: str = "metal"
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
    dhcp: bool = True
    uefi: bool = False
    secure_boot: bool = False
    tpm: bool = False
    model: str = "Simulated machine"
    serial: str = ""

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> "Hardware":
        """Parse plain data, rejecting unknown and missing keys. ``boot_media`` defaults by platform."""
        valid_keys = {item.name for item in fields(cls)}
        if unknown := sorted(set(raw) - valid_keys):
            raise HardwareError(
                f"hardware: unknown key {', '.join(unknown)}; valid keys: {', '.join(sorted(valid_keys))}"
            )
        if missing := [key for key in ("uuid", "name", "address") if not raw.get(key)]:
            raise HardwareError(f"hardware: missing required key {', '.join(missing)}")
        values = {**raw}
        if values.get("platform", "metal") not in PLATFORMS:
            raise HardwareError(
                f"platform {values['platform']!r} is not simulated; valid platforms: {', '.join(PLATFORMS)}"
            )
        try:
            ipaddress.ip_address(str(values["address"]))
        except ValueError as error:
            raise HardwareError(f"hardware address {values['address']!r} is not an IP address") from error
        disks, ports = values.get("disks"), values.pop("ports", ())
        undescribed = (kind for kind in ANY_DEVICE if not (ports if kind == PORTS else disks))
        values["assumes"] = tuple(values.get("assumes", undescribed))
        values["disks"] = tuple(map(read_disk, disks or [{}]))
        values.setdefault("boot_media", values.get("platform", "metal") == "metal")
        hardware = cls(**values, ports=())
        for port in ports or [{}]:
            added = port if isinstance(port, Port) else replace(hardware.next_port, **_attributes(port, Port))
            hardware = replace(hardware, ports=(*hardware.ports, added))
        return hardware

    @property
    def block_devices(self) -> list[Disk]:
        """The disks as Talos lists them: by name, with a loop device and the drive for an ISO or cloud-init."""
        drives = _DRIVES.get(self.platform, ())
        by_name = {disk.name: disk for disk in (LOOP_DEVICE, *drives, *self.disks)}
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
        return self.platform != "metal"

    @property
    def default_hostname(self) -> str:
        """The hostname if none is configured: from the platform, else the one that Talos generates."""
        return self.name if self.preinstalled else self.stable_name

    @property
    def stable_name(self) -> str:
        """The hostname that Talos generates if none is configured."""
        digest = hashlib.sha256(self.uuid.encode()).hexdigest()
        return f"talos-{digest[:3]}-{digest[3:6]}"


def read_disk(raw: object) -> Disk:
    """Parse plain data, rejecting unknown keys."""
    return raw if isinstance(raw, Disk) else Disk(**_attributes(raw, Disk))


def _attributes(raw: object, device: type[Disk | Port]) -> Mapping[str, Any]:
    if device is Port and isinstance(raw, str):
        return {"bus_path": raw}
    name = device.__name__.lower()
    if not isinstance(raw, Mapping):
        raise HardwareError(f"{name}: expected a mapping, got {type(raw).__name__}")
    valid_keys = {item.name for item in fields(device)}
    if unknown := sorted(set(raw) - valid_keys):
        raise HardwareError(f"{name}: unknown key {', '.join(unknown)}; valid keys: {', '.join(sorted(valid_keys))}")
    return raw
