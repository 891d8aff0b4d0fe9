"""Make a snapshot from a member's database file, which needs neither quorum nor a running etcd."""

import hashlib
from collections.abc import AsyncIterator, Sequence

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.health import etcd
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot
from talos_stacks.lifecycle.snapshots.encryption import encrypt
from talos_stacks.lifecycle.snapshots.errors import BrokenStreamError, SnapshotError
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage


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
    digest = hashlib.sha256()
    async for chunk in chunks:
        digest.update(chunk)
        yield chunk
    yield digest.digest()
