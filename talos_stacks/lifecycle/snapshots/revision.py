"""Raise the revision of a snapshot while it is uploaded, and mark all earlier revisions as compacted.

Talos restores the snapshot's own revision. A Kubernetes client that has seen a later one would resume its watch there,
and miss every change until etcd gets that far. A compacted revision makes it list all objects again.
Source: ``restore`` in etcd's storage/mvcc/kvstore.go, which starts at the compacted revision if no key has a later one.
"""

import hashlib
import struct
import time
from collections.abc import AsyncIterator
from functools import partial

from talos_stacks.health.polling import Report, warn
from talos_stacks.lifecycle.snapshots import bolt
from talos_stacks.lifecycle.snapshots.database import SnapshotVerifier
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.restore import SnapshotSource

_BUCKET = b"meta"
_COMPACTION_KEYS = (b"scheduledCompactRev", b"finishedCompactRev")
_REVISION = struct.Struct(">QcQ")
"""The revision, an underscore, and the position within its transaction."""
_SMALLEST_INCREASE = 10**9


def with_new_revision(snapshot: SnapshotFile, report: Report) -> SnapshotSource:
    """Return the stream to upload. If a damaged meta page prevents the change, warn and return the original.

    Raises SnapshotError if the database lacks pages, which no hash shows for a copied file.
    """
    if not snapshot.size:  # Only the check finds the size, and whether the file is encrypted.
        snapshot.check(skip_hash=True)
    try:
        compacted = _REVISION.pack(_choose_revision(snapshot), b"_", 0)
        update = bolt.update_bucket(snapshot.read_at, _BUCKET, dict.fromkeys(_COMPACTION_KEYS, compacted))
    except (ValueError, struct.error) as error:
        if not bolt.has_damaged_meta_page(snapshot.read_at):
            raise SnapshotError(f"the database is truncated or damaged: {error}; use another snapshot") from None
        warn(
            report,
            f"cannot raise the snapshot's revision: {error}; pods that keep running can miss changes, so reboot the"
            " workers with `talos-stacks reboot` after the restore",
        )
        return snapshot.chunks
    _require_all_pages(snapshot.size, update)
    return partial(_updated_chunks, snapshot, update)


def _require_all_pages(size: int, update: bolt.Update) -> None:
    if size < update.end:
        raise SnapshotError(f"the database is truncated after {size} bytes; use another snapshot")


def _choose_revision(snapshot: SnapshotFile) -> int:
    """Use the time in microseconds, which also exceeds the revisions since an earlier restore of any snapshot."""
    revision = time.time_ns() // 1000
    if stored := bolt.read_bucket(snapshot.read_at, _BUCKET).get(_COMPACTION_KEYS[0]):
        revision = max(revision, _REVISION.unpack(stored)[0] + _SMALLEST_INCREASE)
    return revision


async def _updated_chunks(snapshot: SnapshotFile, update: bolt.Update) -> AsyncIterator[bytes]:
    """Yield the new database and its hash. The original is verified again, because that hash replaces its own."""
    original = SnapshotVerifier()
    digest = hashlib.sha256(update.head)
    yield update.head
    async for chunk in snapshot.chunks():
        start = max(len(update.head) - original.size, 0)
        end = max(update.end - original.size, 0)
        original.write(chunk)
        if kept := chunk[start:end]:
            digest.update(kept)
            yield kept
    original.check(skip_hash=True)
    _require_all_pages(original.size, update)
    digest.update(update.tail)
    yield update.tail + digest.digest()
