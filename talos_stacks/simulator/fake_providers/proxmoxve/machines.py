"""The simulated machine behind a Proxmox VM."""

import ipaddress
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.values import Properties

_BUS = {"scsi": "/dev/sd", "sata": "/dev/sd", "ide": "/dev/sd", "virtio": "/dev/vd"}
_GIB = 1024**3


async def is_running(stored: Mapping[str, Any], machines: SimulatorClient) -> bool:
    """Return whether a VM in the state file runs. Its guest may have shut it down."""
    return await machines.is_on(stored["uuid"]) if stored["machine"] and stored["running"] else bool(stored["running"])


def hardware(uuid: str, planned: Properties, image: Mapping[str, Any]) -> dict[str, Any]:
    """Return the hardware description of a VM with this boot image."""
    return {
        "uuid": uuid,
        "name": planned["name"],
        "address": static_address(planned),
        "platform": image["platform"],
        "disks": describe_disks(get(planned, "disks", default=[])),
        "mac": get(planned, "networkDevices", 0, "macAddress", default=""),
        "talos_version": image["version"],
        "schematic": image["schematic"],
        "secure_boot": image.get("secure_boot", False),
        "memory": get(planned, "memory", "dedicated", default=512),
    }


def static_address(planned: Properties) -> str:
    """Return the static IPv4 address in the cloud-init drive, or "" for DHCP."""
    address = get(planned, "initialization", "ipConfigs", 0, "ipv4", "address")
    return "" if address in (None, "dhcp") else str(ipaddress.ip_interface(address).ip)


def describe_disks(attached: list[Properties]) -> list[dict[str, Any]]:
    """Return the hardware description of a VM's disks, starting with the one that has the image."""
    letters: dict[str, int] = {}
    described: list[dict[str, Any]] = []
    for disk in sorted(attached, key=_bus_and_slot):
        bus, slot = _bus_and_slot(disk)
        index = letters[_BUS[bus]] = letters.get(_BUS[bus], -1) + 1
        description = {
            "name": _BUS[bus] + chr(ord("a") + index),
            "size": disk.get("size", 8) * _GIB,
            "model": "QEMU HARDDISK",
            "serial": disk.get("serial") or "",
            "bus_path": f"/pci0000:00/0000:00:05.0/{bus}{slot}",
            "rotational": not disk.get("ssd"),
        }
        described.insert(0 if disk.get("importFrom") or disk.get("fileId") else len(described), description)
    return described


def _bus_and_slot(disk: Properties) -> tuple[str, int]:
    bus = disk["interface"].rstrip("0123456789")
    return bus, int(disk["interface"][len(bus) :])
