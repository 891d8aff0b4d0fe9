"""The hardware of a simulated machine."""

import hashlib
import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any

DEFAULT_TALOS = "v1.13.9"
PLATFORMS = ("metal", "nocloud", "openstack", "scaleway")


class HardwareError(ValueError):
    """The hardware description is invalid."""


@dataclass(frozen=True)
class Disk:
    """One disk, as ``talosctl get disks`` shows it. ``size`` is in bytes."""

    name: str = "/dev/sda"
    size: int = 64 * 1024**3
    model: str = "LAB-DISK"
    serial: str = ""
    wwid: str = ""
    bus_path: str = "/pci0000:00/0000:00:05.0/virtio2/host2/target2:0:0/2:0:0:0"
    type: str = "ssd"


@dataclass(frozen=True)
class Hardware:
    """A machine before anything is installed.

    Attributes:
        zone: The cloud availability zone.
        ports: The bus paths of the network ports. If empty, the machine has any port that a configuration selects.
        memory: The memory in MiB.
        architecture: The CPU architecture, as Talos and Go name it.
        boot_media: Whether the machine can boot Talos from an ISO or the network when its disk is empty. On any
            platform but ``metal``, the disk comes from an image: Talos is preinstalled, and nothing boots after a wipe.
    """

    uuid: str
    name: str
    address: str
    platform: str = "metal"
    zone: str = ""
    disks: tuple[Disk, ...] = (Disk(),)
    mac: str = ""
    ports: tuple[str, ...] = ()
    talos_version: str = DEFAULT_TALOS
    schematic: str = ""
    memory: int = 4096
    architecture: str = "amd64"
    boot_media: bool = True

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
        if "disks" in values:
            values["disks"] = tuple(_disk(disk) for disk in values["disks"])
        values["ports"] = tuple(values.get("ports", ()))
        values.setdefault("boot_media", values.get("platform", "metal") == "metal")
        return cls(**values)

    @property
    def preinstalled(self) -> bool:
        """Whether the disk comes with Talos installed."""
        return self.platform != "metal"

    @property
    def stable_name(self) -> str:
        """The hostname that Talos generates if none is configured."""
        digest = hashlib.sha256(self.uuid.encode()).hexdigest()
        return f"talos-{digest[:3]}-{digest[3:6]}"


def _disk(raw: object) -> Disk:
    if isinstance(raw, Disk):
        return raw
    if not isinstance(raw, Mapping):
        raise HardwareError(f"disk: expected a mapping, got {type(raw).__name__}")
    valid_keys = {item.name for item in fields(Disk)}
    if unknown := sorted(set(raw) - valid_keys):
        raise HardwareError(f"disk: unknown key {', '.join(unknown)}; valid keys: {', '.join(sorted(valid_keys))}")
    return Disk(**raw)
