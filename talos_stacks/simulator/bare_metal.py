"""Derive simulated bare-metal hardware from the stack file.

A machine has the disks that its node lists, and the members of its bond. The lab assumes any other data disk or port
that a configuration needs, but never another install disk.
"""

import uuid
from collections.abc import Mapping
from typing import Any

from talos_stacks.topology.node_ranges import mapping


def hardware_for_node(
    node: Mapping[str, Any], platform: Mapping[str, Any], talos: str, architecture: str
) -> dict[str, Any]:
    """Return the hardware description of a node. ``platform`` is the stack's, and ``talos`` is the version to boot.

    An empty ``architecture`` selects the default.
    """
    name = str(node["name"])
    digest = uuid.uuid5(uuid.NAMESPACE_DNS, name)
    return {
        "uuid": str(digest),
        "name": name,
        "address": str(node["address"]),
        "platform": "metal",
        "mac": "02:" + ":".join(digest.hex[index : index + 2] for index in range(0, 10, 2)),
        "listed_disks": _disks(node),
        "ports": [{"bus_path": member} for member in _bond_members(node, platform)],
        **({"talos_version": talos} if talos else {}),
        **({"architecture": architecture} if architecture else {}),
    }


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
