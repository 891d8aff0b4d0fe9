"""A snapshot of a living cluster, from one of its members to the place where it is kept."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime

from talos_stacks.clients.talos import Credentials, TalosError, etcd
from talos_stacks.clients.talos.models import EtcdStatus
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Fleet, Machine
from talos_stacks.lifecycle.snapshots.encryption import seal
from talos_stacks.lifecycle.snapshots.errors import BrokenStreamError, SnapshotError
from talos_stacks.lifecycle.snapshots.storage import Place

_PROMPT = 2.0
"""Seconds after which the members that have answered go ahead of those that have not."""


@dataclass(frozen=True)
class Taken:
    """A snapshot that is kept: where, from which member, how many bytes in clear, and the hash at its end."""

    where: str
    member: str
    size: int
    sha256: str

    def __str__(self) -> str:
        """One line."""
        return f"snapshot of etcd from {self.member} ({self.size} bytes, sha256 {self.sha256[:16]}) in {self.where}"


async def take(
    cluster: str,
    planes: Sequence[Machine],
    credentials: Credentials,
    place: Place,
    recipients: Sequence[str],
    *,
    patience: Patience,
    name: str = "",
) -> Taken:
    """Take a snapshot from a healthy voter, check it, encrypt it to the recipients, and keep it in the place.

    It is named by cluster and time unless ``name`` is given. A member that breaks off is left for the next one. Raises
    SnapshotError; then there is nothing under the name.
    """
    name = name or f"{cluster}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}.db.age"
    failed, unhealthy = list[str](), list[str]()
    async with patience.fleet(credentials) as fleet, aclosing(_voters(fleet, planes, unhealthy)) as voters:
        async for voter in voters:
            client = await fleet.client(voter)
            try:
                with place.writing(name) as file:
                    database = await seal(client.etcd_snapshot(), recipients, file)
            except TalosError as error:
                failed.append(str(error))
            except BrokenStreamError as error:
                failed.append(f"{voter.name}: {error}")
            else:
                return Taken(place.named(name), voter.name, database.size, database.sha256)
            patience.report(f"snapshot failed: {failed[-1]}")
    if not failed:
        raise SnapshotError("\n".join(["no member of etcd that votes is well, so there is no snapshot", *unhealthy]))
    raise SnapshotError("\n".join(["no member of etcd gave a whole snapshot", *failed, *unhealthy]))


async def _voters(fleet: Fleet, planes: Sequence[Machine], unhealthy: list[str]) -> AsyncGenerator[Machine]:
    """Yield the healthy voters, and add a line to ``unhealthy`` for each other control plane.

    Followers that answer promptly come first, so that a machine that is off delays nothing. The leader comes last.
    """
    probes = {asyncio.create_task(_probe(fleet, plane)): plane for plane in etcd.reachable(fleet, planes)}
    leaders = []
    try:
        if probes:
            await asyncio.wait(probes, timeout=_PROMPT)
        for probe in sorted(probes, key=lambda probe: not probe.done()):
            status = await probe
            if isinstance(status, str):
                unhealthy.append(status)
            elif status.leader == status.member_id:
                leaders.append(probes[probe])
            else:
                yield probes[probe]
        for leader in leaders:
            yield leader
    finally:
        for probe in probes:
            probe.cancel()
        await asyncio.gather(*probes, return_exceptions=True)


async def _probe(fleet: Fleet, plane: Machine) -> EtcdStatus | str:
    """Return the status of a healthy voter, or why it is none. The role os:etcd:backup may make these calls."""
    client = await fleet.client(plane)
    try:
        status = await client.etcd_status()
        if problem := etcd.member_problem(status):
            return f"{plane.name}: {problem}"
        await client.etcd_members(local=True)  # a linearizable read: the member has caught up with a quorum
    except TalosError as error:
        return str(error)
    return status
