"""Take an etcd snapshot from a running cluster, or from a member's database file, and store it encrypted."""

import asyncio
import hashlib
import math
import struct
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from typing import override

lazy from talos_stacks.clients.talos import Credentials, TalosError
lazy from talos_stacks.clients.talos.models import EtcdAlarm, EtcdStatus
lazy from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
lazy from talos_stacks.lifecycle.health import etcd
lazy from talos_stacks.lifecycle.health.etcd_alarms import CORRUPT, alarms_in
lazy from talos_stacks.lifecycle.health.members import UNREACHABLE, UNREACHABLE_HINT
lazy from talos_stacks.lifecycle.health.polling import WaitOptions
lazy from talos_stacks.lifecycle.snapshots.encryption import encrypt
lazy from talos_stacks.lifecycle.snapshots.storage import (
    AUTOMATIC,
    PLAIN,
    BrokenStreamError,
    NoHealthyVoterError,
    SnapshotError,
    SnapshotStorage,
    UnreachableError,
    snapshot_name,
    time_in,
)

_PROMPT = 2.0
"""Seconds after which the members that have responded are tried before those that have not."""


@dataclass(frozen=True)
class StoredSnapshot:
    """A stored snapshot: its location, its source member, its plaintext size in bytes, and etcd's hash of it."""

    where: str
    member: str
    size: int
    sha256: str

    @override
    def __str__(self) -> str:
        return f"etcd snapshot from {self.member} ({self.size} bytes, sha256 {self.sha256[:16]}) in {self.where}"


async def take_snapshot(
    cluster: str,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    storage: SnapshotStorage,
    recipients: Sequence[str],
    *,
    wait_options: WaitOptions,
    name: str = "",
) -> StoredSnapshot:
    """Take a snapshot from a healthy voter, verify it, encrypt it to the recipients, and store it.

    The default name has the cluster and the time. If a member's stream breaks, the next member is tried.
    Raises SnapshotError, in which case nothing is stored.
    """
    name = name or snapshot_name(cluster)
    failed, unhealthy = list[str](), list[str]()
    async with (
        wait_options.client_pool(credentials) as client_pool,
        aclosing(_voters(client_pool, control_planes, unhealthy)) as voters,
    ):
        async for voter in voters:
            client = await client_pool.client(voter)
            try:
                with storage.writing(name) as file:
                    database = await encrypt(client.etcd_snapshot(), recipients, file)
            except TalosError as error:
                failed.append(str(error))
            except BrokenStreamError as error:
                failed.append(f"{voter.name}: {error}")
            else:
                return StoredSnapshot(storage.location_of(name), voter.name, database.size, database.sha256)
            wait_options.report(f"snapshot failed: {failed[-1]}")
        if not failed:
            raise await _explain_missing_voter(client_pool, control_planes, unhealthy)
    raise SnapshotError("\n".join(["no etcd member returned a complete snapshot", *failed, *unhealthy]))


async def require_voter(
    control_planes: Sequence[Addressable], credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Raise NoHealthyVoterError unless a member could give a snapshot."""
    unhealthy: list[str] = []
    async with (
        wait_options.client_pool(credentials) as client_pool,
        aclosing(_voters(client_pool, control_planes, unhealthy)) as voters,
    ):
        if await anext(voters, None) is None:
            raise await _explain_missing_voter(client_pool, control_planes, unhealthy)


async def _explain_missing_voter(
    client_pool: ClientPool, control_planes: Sequence[Addressable], unhealthy: Sequence[str]
) -> NoHealthyVoterError:
    if await etcd.is_unreachable(client_pool, etcd.reachable(client_pool, control_planes)):
        return UnreachableError("\n".join([f"no snapshot was taken: {UNREACHABLE}", *unhealthy, UNREACHABLE_HINT]))
    return NoHealthyVoterError("\n".join(["cannot take a snapshot: etcd has no healthy voter", *unhealthy]))


def newest_snapshot_time(cluster: str, storage: SnapshotStorage) -> datetime | None:
    """Return when a cluster's newest snapshot with a default name was taken. Raises SnapshotError."""
    times = (time_in(name, cluster, suffix) for name in storage.names() for suffix in (PLAIN, AUTOMATIC))
    return max(filter(None, times), default=None)


async def _voters(
    client_pool: ClientPool, control_planes: Sequence[Addressable], unhealthy: list[str]
) -> AsyncGenerator[Addressable]:
    """Yield the healthy voters, and add a line to ``unhealthy`` for each other control plane.

    Followers that answer promptly come first, so that a machine that is off delays nothing. The leader comes last.
    """
    probes = {
        asyncio.create_task(_probe(client_pool, node)): node for node in etcd.reachable(client_pool, control_planes)
    }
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


async def _probe(client_pool: ClientPool, node: Addressable) -> EtcdStatus | str:
    """Return the status of a healthy voter, or why the node is not one. The role os:etcd:backup allows these calls."""
    client = await client_pool.client(node)
    try:
        status = await client.etcd_status()
        if problem := etcd.member_problem(status):
            return f"{node.name}: {problem}"
        if EtcdAlarm(status.member_id, CORRUPT) in alarms_in(status):
            return f"{node.name}: the etcd member has a {CORRUPT} alarm"
        await client.etcd_members(local=True)  # a linearizable read: the member has caught up with a quorum
    except TalosError as error:
        return str(error)
    return status


_META = struct.Struct("<24xI28xQ")
"""The page size and the number of used pages in bbolt's first meta page (internal/common/meta.go)."""
_UNKNOWN_INDEX = -1
"""Sorts a member that does not report its position after all others. Its file may still be readable."""


async def copy_database(
    machine: Addressable,
    credentials: Credentials,
    storage: SnapshotStorage,
    recipients: Sequence[str],
    *,
    wait_options: WaitOptions,
    name: str,
) -> StoredSnapshot:
    """Store the member's database as an encrypted snapshot. Raises SnapshotError, in which case nothing is stored.

    The copy lacks what is only in the write-ahead log, and may be inconsistent if the member is writing.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        client = await client_pool.client(machine)
        try:
            with storage.writing(name) as file:
                database = await encrypt(_with_hash(client.download(etcd.DATA)), recipients, file)
        except (TalosError, BrokenStreamError) as error:
            raise SnapshotError(f"cannot copy the etcd database of {machine.name}: {error}") from None
    return StoredSnapshot(storage.location_of(name), machine.name, database.size, database.sha256)


async def newest_data_first(
    control_planes: Sequence[Addressable], credentials: Credentials, wait_options: WaitOptions
) -> list[Addressable]:
    """Sort the Talos nodes by how much of the log their members have applied. Those that do not say come last."""
    async with wait_options.client_pool(credentials) as client_pool:

        async def applied_index(node: Addressable) -> int:
            try:
                return (await (await client_pool.client(node)).etcd_status()).raft_applied_index
            except TalosError:
                return _UNKNOWN_INDEX

        nodes = list(filter(has_talos, control_planes))
        indexes = await asyncio.gather(*map(applied_index, nodes))
    return [node for _, node in sorted(zip(indexes, nodes, strict=True), key=lambda pair: -pair[0])]


async def _with_hash(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Append the hash of a snapshot. Talos only logs a read error, so the file's header must show that it is whole."""
    digest, header, size = hashlib.sha256(), b"", 0
    async for chunk in chunks:
        digest.update(chunk)
        header += chunk[: _META.size - len(header)]
        size += len(chunk)
        yield chunk
    if size < _META.size or size < math.prod(_META.unpack(header)):
        raise BrokenStreamError(f"the file is truncated after {size} bytes; use another member")
    yield digest.digest()
