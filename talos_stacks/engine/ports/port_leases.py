"""Leases, by which the users of a gateway's ports know of each other, so that only the last one closes them.

The gateway is the only place that they can all write to: a scheduled job may only read the state, and only Pulumi can
lock some backends. A port forward has no label on Scaleway and no time on OpenStack. So a lease is a forward to a port
on which Talos does not listen. Its private port says what it is for, and its public port says when it was taken.

Whoever opens or closes the ports first takes a lease, and then reads the others. So if one process starts while another
one ends, at least one of them sees the other.
"""

import asyncio
import operator
import secrets
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Self

from talos_stacks.core.concurrency import poll
from talos_stacks.core.formats.records import FORMER_LEASE_PORTS
from talos_stacks.core.ports import PortForward
from talos_stacks.platforms.gateway import Gateway

POLL_SECONDS = 3.0
"""How often a holder restores a missing lease or port."""
_PUBLIC_PORTS = range(37000, 40000)
"""A clock face, which advances by one port with each tick.

It lies above the node ports of Kubernetes, and below the stack's own forwards. Scaleway may reserve the ports from
60000, which it does not accept for a gateway's SSH bastion.
"""
_TICK_SECONDS = 10
_RENEWAL_TICKS = 12
_LIFETIME_TICKS = 60
_SLOTS = 20
"""The private ports of each kind. Neutron allows only one forward to each."""
_ATTEMPTS = 4
_CLOSING_POLLS = 30
_ANSWER_POLLS = 4


class LeaseKind(IntEnum):
    """What a lease's holder does. The value is the first of its private ports."""

    COMMAND = 900
    """It needs the deployed nodes."""
    UPDATE = 920
    """It needs the new nodes too."""
    PERMANENT = 940
    """It is an update with ``open: true``, whose ports outlast it."""
    CLOSING = 960


@dataclass(frozen=True)
class Lease:
    """A port forward that leads nowhere, and says that someone uses the others."""

    kind: LeaseKind
    address: str
    public: int

    @classmethod
    def parse(cls, forward: PortForward) -> Self | None:
        """Return the lease that a forward stands for, if any."""
        if forward.public not in _PUBLIC_PORTS and forward.public not in FORMER_LEASE_PORTS:
            return None
        leases = (cls(kind, forward.address, forward.public) for kind in LeaseKind)
        return next((lease for lease in leases if lease.forward == forward), None)

    @property
    def forward(self) -> PortForward:
        return PortForward(self.public, self.address, self.kind + self.public % _SLOTS)

    @property
    def age(self) -> int:
        """The ticks since it was taken. This is negative if its holder's clock is ahead."""
        ports = _PUBLIC_PORTS if self.public in _PUBLIC_PORTS else FORMER_LEASE_PORTS
        half = len(ports) // 2
        return (_current_port(ports) - self.public + half) % len(ports) - half

    @property
    def is_valid(self) -> bool:
        """Whether it has not expired, according to this machine's clock."""
        return abs(self.age) <= _LIFETIME_TICKS


class Leases:
    """The leases of one stack, and this process's own among them. Methods raise the platform's errors."""

    def __init__(self, gateway: Gateway, addresses: Sequence[str]) -> None:
        """``addresses`` are those of the stack's nodes, starting with the ones that most likely exist."""
        self._gateway = gateway
        self._addresses = addresses
        self._own: set[Lease] = set()
        self.seen: set[LeaseKind] = set()
        """The kinds of the leases that other running processes have held so far."""

    @property
    def is_held(self) -> bool:
        """Whether this process had a valid lease after its last ``hold``."""
        return any(lease.is_valid for lease in self._own)

    async def hold(self, kind: LeaseKind) -> None:
        """Take or renew a lease, in place of any earlier one. This does nothing until the gateway and a node exist."""
        for attempt in range(_ATTEMPTS):
            forwards = await self._gateway.forwards()
            self.others_among(forwards)
            self._own = {lease for lease in self._own if lease.forward in forwards}
            if any(lease.kind is kind and -_LIFETIME_TICKS < lease.age < _RENEWAL_TICKS for lease in self._own):
                return
            # A node that has a forward certainly exists. An update creates the new nodes in any order.
            targets = {forward.address for forward in forwards}
            addresses = [address for address in self._addresses if address in targets] or self._addresses
            lease = _find_unused(kind, addresses[attempt % len(addresses)], forwards)
            if lease and await self._gateway.add(lease.forward):  # Another process may have been faster.
                self._own.add(lease)
                await self.remove(self._own - {lease})
                return

    async def release(self) -> None:
        await self.remove(self._own)

    async def others(self) -> list[Lease]:
        """Return the leases of other processes, including the expired ones."""
        return self.others_among(await self._gateway.forwards())

    def others_among(self, forwards: Collection[PortForward]) -> list[Lease]:
        """Return the leases of other processes in a list of the gateway's forwards, and add them to ``seen``."""
        others = [lease for lease in find_leases(forwards, self._addresses) if lease not in self._own]
        self.seen.update(lease.kind for lease in others if lease.is_valid)
        return others

    async def wait_for_closing(self) -> bool:
        """Wait for a process that is closing the ports. Return False if it was killed and never finishes."""

        async def find_closing() -> list[Lease]:
            return [lease for lease in await self.others() if lease.kind is LeaseKind.CLOSING and lease.is_valid]

        closing = await poll(find_closing, until=operator.not_, interval=POLL_SECONDS, attempts=_CLOSING_POLLS)
        if not closing:
            return True
        await self.remove(closing)
        return False

    async def remove_abandoned(self) -> None:
        """Remove the leases of killed processes before they expire. A holder that still runs takes a new one."""
        await self._challenge(await self.others())

    async def running_holders(self) -> list[Lease]:
        """Return the leases of the other processes that may still run, and remove the rest.

        A lease also looks expired if two clocks disagree, so its holder gets the time to take a new one.
        """
        others = await self.others()
        if all(lease.is_valid for lease in others):
            return others
        await self._challenge([lease for lease in others if not lease.is_valid])
        others = await self.others()
        self.seen.update(lease.kind for lease in others)
        return others

    async def _challenge(self, leases: Collection[Lease]) -> None:
        if leases:
            await self.remove(leases)
            await asyncio.sleep(_ANSWER_POLLS * POLL_SECONDS)

    async def remove(self, leases: Collection[Lease]) -> None:
        """Delete leases, whoever holds them."""
        if leases:
            await self._gateway.remove([lease.forward for lease in leases])
            self._own = self._own.difference(leases)


def find_leases(forwards: Collection[PortForward], addresses: Collection[str]) -> list[Lease]:
    """Return the leases of the stack with these node addresses. Several stacks can share a gateway."""
    return [lease for lease in map(Lease.parse, forwards) if lease and lease.address in addresses]


def _current_port(ports: range, ticks_ahead: int = 0) -> int:
    return ports[(int(time.time() // _TICK_SECONDS) + ticks_ahead) % len(ports)]


def _find_unused(kind: LeaseKind, address: str, forwards: Collection[PortForward]) -> Lease | None:
    """Return a random lease, so that processes that start together rarely choose the same one."""
    public = {forward.public for forward in forwards}
    private = {forward.private for forward in forwards if forward.address == address}
    leases = (Lease(kind, address, _current_port(_PUBLIC_PORTS, ticks)) for ticks in range(_SLOTS))
    unused = [lease for lease in leases if lease.public not in public and lease.forward.private not in private]
    return secrets.choice(unused) if unused else None
