"""The rules for what a server needs from OpenStack, as functions of what `doctor` or the program has read there."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.platforms.checks import choose_from
from talos_stacks.topology import OpenStackNode, Topology
from talos_stacks.topology.platforms.openstack.settings import MIN_DISK_GIB


def check_flavor(
    topology: Topology,
    node: OpenStackNode,
    flavor: Mapping[str, Any] | None,
    *,
    needs_disk: bool,
    known: Collection[str] = (),
) -> Iterator[Finding]:
    """Report a missing flavor, or one too small for a server that ``needs_disk``. ``known`` has the other flavors."""
    path = (*topology.place_of(node), "flavor")
    if flavor is None:
        hint = choose_from(node.flavor, known) if known else "see `openstack flavor list`"
        yield Finding.at(path, node.flavor, "is not the name of exactly one flavor", hint)
    elif needs_disk and flavor.get("disk", MIN_DISK_GIB) < MIN_DISK_GIB:
        message = f"has a disk of {flavor['disk']:.0f} GiB, and Talos needs {MIN_DISK_GIB}"
        yield Finding.at(path, node.flavor, message, "use another flavor, or set bootVolume")


def check_zone(topology: Topology, node: OpenStackNode, zone: str, available: Collection[str]) -> Iterator[Finding]:
    """Report an availability zone in which no server can be created."""
    if zone.partition(":")[0] not in available:  # Administrators can append a host.
        location = topology.place_of(node) if node.availability_zone else ("platform",)
        hint = f"use one of {', '.join(available)}" if available else "the cloud has none now"
        yield Finding.at((*location, "availabilityZone"), zone, "is not an available zone", hint)


def check_port(
    topology: Topology, node: OpenStackNode, addresses: Collection[str] | None, *, other_device: str = ""
) -> Iterator[Finding]:
    """Report a ``port`` that a node cannot use. ``addresses`` are the port's, or None if it does not exist."""
    path = (*topology.place_of(node), "port")
    if addresses is None:
        yield Finding.at(path, node.port, "is not a port of this project", "see `openstack port list`")
    elif str(node.address) not in addresses:
        yield Finding.at(path, node.port, f"does not have the address {node.address}", "use the port that has it")
    elif other_device:
        yield Finding.at(path, node.port, f"is attached to {other_device}", "detach it first")


def server_usage(flavor: Mapping[str, Any] | None) -> Counter[str]:
    return Counter({"servers": 1, **({"cores": flavor["vcpus"], "MiB of memory": flavor["ram"]} if flavor else {})})


def volume_usage(size: int) -> Counter[str]:
    """Return what a volume counts for in the quota. A size of 0 stands for no volume."""
    return Counter({"volumes": 1, "GiB of volumes": size} if size else {})


def exceeds_quota(needed: int, limit: int, used: int) -> bool:
    """Return whether a quota is too small for what is added. A negative limit means unlimited."""
    return needed > 0 and 0 <= limit < used + needed
