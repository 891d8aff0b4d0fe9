"""Whether an etcd has lost its majority for good, from what its machines say. What is not known is never a yes."""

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
    """What is left of etcd on a control plane; the values are for messages."""

    LIVES = "its member of etcd knows a leader"
    HAS_DATA = "it has data of etcd, and its member knows no leader"
    EMPTY = "it waits with no data of etcd"
    FAILED = "it has no data of etcd, and its etcd service has failed"
    UNKNOWN = "it does not say"


@dataclass(frozen=True)
class Seen:
    """What is left on one machine, and more words where that is not known."""

    machine: Machine
    remains: Remains
    said: str = ""

    def __str__(self) -> str:
        """One line."""
        return f"{self.machine.name}: {self.said or self.remains.value}"


async def look(fleet: Fleet, planes: Sequence[Machine], lost: Collection[str]) -> list[Seen]:
    """Ask every control plane, and every member that is none; those that are ``lost`` only where they answer."""
    members = Etcd.of(await etcd.views(fleet, planes))
    strangers = [
        _Stranger(seat.member.hostname or seat.id, seat.view.address) for seat in members.strangers if seat.view
    ]
    if not members.seats:
        strangers = await _discovered(fleet, planes, [view for view in members.views if view.answers])
    found = await asyncio.gather(*(of(fleet, machine) for machine in (*planes, *strangers)))
    return [each for each in found if each.remains is not Remains.UNKNOWN or each.machine.name not in lost]


@dataclass(frozen=True)
class _Stranger:
    """A member that is no control plane of the stack file."""

    name: str
    address: str


async def _discovered(fleet: Fleet, planes: Sequence[Machine], asked: Sequence[Machine]) -> list[_Stranger]:
    """Return the other control planes that cluster discovery knows: without a leader, etcd lists no members.

    Discovery may be disabled, and it forgets a machine 30 minutes after its last contact.
    """
    names, addresses = {plane.name for plane in planes}, {str(plane.address) for plane in planes}
    found: dict[str, _Stranger] = {}
    for machine in asked:
        with contextlib.suppress(TalosError):
            for member in await (await fleet.client(machine)).cluster_members():
                known = member.hostname in names or addresses.intersection(member.addresses)
                if member.is_control_plane and member.addresses and not known:
                    found.setdefault(member.hostname, _Stranger(member.hostname, _nearest(member, machine)))
    return list(found.values())


def _nearest(member: ClusterMember, machine: Machine) -> str:
    """Return the member's address that shares the longest prefix with the machine's, and so most likely its network."""
    own = int(ip_address(str(machine.address)))
    return min(member.addresses, key=lambda address: int(ip_address(address)) ^ own)


async def of(fleet: Fleet, machine: Machine) -> Seen:
    """Ask one machine."""
    try:
        return await _asked(fleet, machine)
    except TalosError as error:
        if await in_maintenance(fleet, machine):
            return Seen(machine, Remains.UNKNOWN, "it is in maintenance mode and has no configuration")
        return Seen(machine, Remains.UNKNOWN, error.message)


async def _asked(fleet: Fleet, machine: Machine) -> Seen:
    client = await fleet.client(machine)
    service = (await client.services()).get("etcd")
    if service is None:
        return Seen(machine, Remains.UNKNOWN, "it has no etcd service yet")
    if service.state == "Running":
        status = await etcd.running_status(client, service)
        if status is None:
            return Seen(machine, Remains.HAS_DATA, f"it has data of etcd; {etcd.WAITS_FOR_QUORUM}")
        return Seen(machine, Remains.LIVES if status.leader else Remains.HAS_DATA)
    if await client.has(etcd.DATA):
        return Seen(machine, Remains.HAS_DATA, f"it has data of etcd, which is {service.state}: {service.message}")
    if service.state == "Preparing":
        return Seen(machine, Remains.EMPTY)
    if etcd.failed_before_start(service):
        return Seen(machine, Remains.FAILED)
    return Seen(machine, Remains.UNKNOWN, f"its etcd is {service.state}: {service.message}")
