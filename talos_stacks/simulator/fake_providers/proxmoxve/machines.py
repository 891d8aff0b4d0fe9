"""The hardware that a virtual machine is."""

import ipaddress
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.values import Properties

_BUS = {"scsi": "/dev/sd", "sata": "/dev/sd", "ide": "/dev/sd", "virtio": "/dev/vd"}
_GIB = 1024**3


def hardware(uuid: str, planned: Properties, image: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the machine that a virtual machine with this boot image is."""
    return {
        "uuid": uuid,
        "name": planned["name"],
        "address": _address(planned),
        "platform": image["platform"],
        "disks": _disks(planned),
        "mac": planned["macAddresses"][0] if planned["macAddresses"] else "",
        "talos_version": image["version"],
        "schematic": image["schematic"],
        "memory": get(planned, "memory", "dedicated", default=512),
    }


def _address(planned: Properties) -> str:
    """Return the static IPv4 address of the cloud-init drive; nothing where the lab's DHCP server has it."""
    given = get(planned, "initialization", "ipConfigs", 0, "ipv4", "address")
    return "" if given in (None, "dhcp") else str(ipaddress.ip_interface(given).ip)


def _disks(planned: Properties) -> list[dict[str, Any]]:
    letters: dict[str, int] = {}
    found = []
    for disk in sorted(get(planned, "disks", default=[]), key=_place):
        prefix = _BUS[disk["interface"].rstrip("0123456789")]
        index = letters[prefix] = letters.get(prefix, -1) + 1
        name = prefix + chr(ord("a") + index)
        size = disk.get("size", 8) * _GIB
        found.append({"name": name, "size": size, "model": "QEMU HARDDISK", "serial": disk.get("serial", "")})
    return found


def _place(disk: Properties) -> tuple[str, int]:
    bus = disk["interface"].rstrip("0123456789")
    return bus, int(disk["interface"][len(bus) :])
