"""Make a snapshot from a member's database file, which needs neither quorum nor a running etcd."""

import hashlib
import math
import struct
from collections.abc import AsyncIterator, Sequence

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.health import etcd
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot
from talos_stacks.lifecycle.snapshots.encryption import encrypt
from talos_stacks.lifecycle.snapshots.errors import BrokenStreamError, SnapshotError
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage

_META = struct.Struct("<24xI28xQ")
"""The page size and the number of used pages in bbolt's first meta page (internal/common/meta.go)."""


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
