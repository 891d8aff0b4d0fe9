"""Make a snapshot from a member's database file, which needs neither quorum nor a running etcd."""

import asyncio
import hashlib
import math
import struct
from collections.abc import AsyncIterator, Sequence

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable, has_talos
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot
from talos_stacks.lifecycle.snapshots.encryption import encrypt
from talos_stacks.lifecycle.snapshots.errors import BrokenStreamError, SnapshotError
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage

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
