"""Whether an etcd has lost its majority for good, from what its machines say. What is not known is never a yes."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum

from talosapi import etcd
from talosapi.conditions import in_maintenance
from talosapi.errors import TalosError
from talosapi.fleet import Fleet, Machine
from talosapi.members import Etcd


class Remains(Enum):
    """What is left of etcd on a control plane; the values are for messages."""

    LIVES = "its member of etcd knows a leader"
    HAS_DATA = "it has data of etcd, and its member knows no leader"
    EMPTY = "it waits with no data of etcd"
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
    views = await etcd.views(fleet, planes)
    strangers = [
        _Stranger(seat.member.hostname or seat.id, seat.view.address) for seat in Etcd.of(views).strangers if seat.view
    ]
    found = await asyncio.gather(*(of(fleet, machine) for machine in (*planes, *strangers)))
    return [each for each in found if each.remains is not Remains.UNKNOWN or each.machine.name not in lost]


@dataclass(frozen=True)
class _Stranger:
    """A member that is no control plane of the stack file."""

    name: str
    address: str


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
    return Seen(machine, Remains.UNKNOWN, f"its etcd is {service.state}: {service.message}")
