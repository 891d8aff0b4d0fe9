"""Derive simulated bare-metal hardware from the inventory, or else from the stack file.

A machine that `discover` has read has exactly those disks and ports. Any other has the disks that its node lists, and
the members of its bond. For it, the lab assumes any other data disk or port that a configuration needs, but never
another install disk.
"""

import uuid
from collections.abc import Mapping
from typing import Any

from talos_stacks.lifecycle.inspection.recorded_machines import Fingerprint
from talos_stacks.project.inventory import DISK_FIELDS, Record
from talos_stacks.topology.node_ranges import mapping

_PORT_FIELDS = {
    "name": "name",
    "mac": "mac",
    "driver": "driver",
    "bus_path": "busPath",
    "pciid": "pciId",
    "alt_names": "altNames",
}


def hardware_for_node(
    node: Mapping[str, Any], platform: Mapping[str, Any], talos: str, architecture: str
) -> dict[str, Any]:
    """Return the hardware description of a node. ``platform`` is the stack's, and ``talos`` is the version to boot.

    An empty ``architecture`` selects the default.
    """
    name = str(node["name"])
    digest = uuid.uuid5(uuid.NAMESPACE_DNS, name)
    bmc = mapping(node.get("bmc"))
    return {
        "uuid": str(digest),
        "name": name,
        "address": str(node["address"]),
        "platform": "metal",
        "mac": "02:" + ":".join(digest.hex[index : index + 2] for index in range(0, 10, 2)),
        "listed_disks": _disks(node),
        "ports": [{"bus_path": member} for member in _bond_members(node, platform)],
        **({"boot_media": False, "dhcp": bmc.get("dhcp") is not False} if bmc else {}),
        **({"talos_version": talos} if talos else {}),
        **({"architecture": architecture} if architecture else {}),
    }


def with_discovered(description: Mapping[str, Any], record: Record, identity: Fingerprint) -> dict[str, Any]:
    """Return a hardware description with the identity and the devices of a discovered machine. Its disks start empty.

    A container reports no devices, so those of its description stay.
    """
    same = [key for key in DISK_FIELDS if key not in ("device", "busPath")]
    disks = [
        {"name": disk["device"], "bus_path": disk["busPath"], **{key: disk[key] for key in same}}
        for disk in record["disks"]
    ]
    ports = [
        {key: link[field] for key, field in _PORT_FIELDS.items()}
        for link in sorted(record["links"], key=lambda link: link["name"] != record.get("interface"))
        if not link["kind"]
    ]
    known = {
        "disks": disks,
        "architecture": record.get("architecture"),
        "memory": (record.get("memory") or 0) >> 20,
        "model": record.get("model"),
        "tpm": record.get("tpm"),
        "uefi": record.get("firmware") == "uefi",
    }
    values = {key: value for key, value in known.items() if value}
    identified = {
        **description,
        "uuid": str(uuid.UUID(identity.uuid or description["uuid"])),
        "serial": identity.serial,
        "ports": ports or description["ports"],  # the first one gets the address
    }
    return {**identified, **values, "listed_disks": None, "assumes": []} if disks and ports else identified


def with_disks_of(node: Mapping[str, Any], other: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a node that also has the disks of ``other``, another version of its entry."""
    disks = mapping(node.get("disks"))
    added = {f"added {name}": disk for name, disk in mapping(other.get("disks")).items() if disk not in disks.values()}
    return {**node, "disks": {**disks, **added}} if added else node


def _disks(node: Mapping[str, Any]) -> list[object]:
    """Return the selector of the install disk, and then those of the data disks."""
    named, install = mapping(node.get("disks")), node.get("installDisk")
    system = named.get(install, install) if isinstance(install, str) else install
    return [system, *(disk for disk in named.values() if disk != system)]


def _bond_members(node: Mapping[str, Any], platform: Mapping[str, Any]) -> list[str]:
    link = mapping(node.get("link") or platform.get("link"))
    members = mapping(link.get("bond")).get("members")
    return [str(member) for member in members] if isinstance(members, list) else []
