"""Determine whether etcd has permanently lost quorum. An unknown node state never counts as proof of quorum loss."""

import asyncio
import contextlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum
from ipaddress import ip_address

from talos_stacks.clients.talos import etcd
from talos_stacks.clients.talos.conditions import in_maintenance
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.members import Etcd
from talos_stacks.clients.talos.models import ClusterMember
from talos_stacks.clients.talos.pool import Fleet, Machine


class Remains(Enum):
    """The state of etcd's data on a control plane. The values appear in messages."""

    LIVES = "its etcd member has a leader"
    HAS_DATA = "has etcd data, but its member has no leader"
    EMPTY = "has no etcd data and is waiting to be bootstrapped"
    FAILED = "has no etcd data, and its etcd service has failed"
    UNKNOWN = "the state of etcd is unknown"


@dataclass(frozen=True)
class Seen:
    """The etcd data state of one node. ``said`` is a more specific description, if there is one."""

    machine: Machine
    remains: Remains
    said: str = ""

    def __str__(self) -> str:
        return f"{self.machine.name}: {self.said or self.remains.value}"


async def look(fleet: Fleet, control_planes: Sequence[Machine], lost: Collection[str]) -> list[Seen]:
    """Query every control plane and every unknown member. Nodes in ``lost`` are included only if they respond."""
    cluster = Etcd.of(await etcd.views(fleet, control_planes))
    others = [
        _UnknownMember(state.member.hostname or state.id, state.view.address)
        for state in cluster.strangers
        if state.view
    ]
    if not cluster.seats:
        others = await _discovered(fleet, control_planes, [view for view in cluster.views if view.answers])
    results = await asyncio.gather(*(of(fleet, machine) for machine in (*control_planes, *others)))
    return [result for result in results if result.remains is not Remains.UNKNOWN or result.machine.name not in lost]


@dataclass(frozen=True)
class _UnknownMember:
    """An etcd member that is not a control plane in the stack file."""

    name: str
    address: str


async def _discovered(
    fleet: Fleet, control_planes: Sequence[Machine], responding: Sequence[Machine]
) -> list[_UnknownMember]:
    """Return the other control planes that cluster discovery knows: without a leader, etcd lists no members.

    Discovery may be disabled, and it forgets a machine 30 minutes after its last contact.
    """
    names, addresses = {node.name for node in control_planes}, {str(node.address) for node in control_planes}
    discovered: dict[str, _UnknownMember] = {}
    for machine in responding:
        with contextlib.suppress(TalosError):
            for member in await (await fleet.client(machine)).cluster_members():
                known = member.hostname in names or addresses.intersection(member.addresses)
                if member.is_control_plane and member.addresses and not known:
                    discovered.setdefault(member.hostname, _UnknownMember(member.hostname, _nearest(member, machine)))
    return list(discovered.values())


def _nearest(member: ClusterMember, machine: Machine) -> str:
    """Return the member's address that shares the longest prefix with the machine's, and so most likely its network."""
    own = int(ip_address(str(machine.address)))
    return min(member.addresses, key=lambda address: int(ip_address(address)) ^ own)


async def of(fleet: Fleet, machine: Machine) -> Seen:
    """Query one node."""
    try:
        return await _query(fleet, machine)
    except TalosError as error:
        if await in_maintenance(fleet, machine):
            return Seen(machine, Remains.UNKNOWN, "the node is in maintenance mode and has no machine config")
        return Seen(machine, Remains.UNKNOWN, error.message)


async def _query(fleet: Fleet, machine: Machine) -> Seen:
    client = await fleet.client(machine)
    service = (await client.services()).get("etcd")
    if service is None:
        return Seen(machine, Remains.UNKNOWN, "the node has no etcd service yet")
    if service.state == "Running":
        status = await etcd.running_status(client, service)
        if status is None:
            return Seen(machine, Remains.HAS_DATA, f"has etcd data; {etcd.WAITS_FOR_QUORUM}")
        return Seen(machine, Remains.LIVES if status.leader else Remains.HAS_DATA)
    if await client.has(etcd.DATA):
        return Seen(machine, Remains.HAS_DATA, f"has etcd data, and etcd is {service.state}: {service.message}")
    if service.state == "Preparing":
        return Seen(machine, Remains.EMPTY)
    if etcd.failed_before_start(service):
        return Seen(machine, Remains.FAILED)
    return Seen(machine, Remains.UNKNOWN, f"etcd is {service.state}: {service.message}")
