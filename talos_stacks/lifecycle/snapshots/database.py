"""Is this a whole snapshot of etcd? A bolt database, and behind it the SHA-256 that etcd ends a snapshot with."""

import hashlib

from talos_stacks.lifecycle.snapshots.errors import BrokenStreamError, SnapshotError

_HASH = hashlib.sha256().digest_size
_PAGE = 512
"""What every page size of a database is a multiple of: so etcd tells a snapshot from a copied database."""
_MAGIC = slice(16, 24)
_BOLT = bytes.fromhex("edda0ced02000000")
"""In the first page, behind its header: bolt's magic number and the version of its format."""
_NO_SNAPSHOT = "it is no snapshot of etcd"
_NO_HASH = "it has no hash at its end"
_WRONG_HASH = "its hash is another one than that at its end"
_FILE_HINTS = {
    _NO_SNAPSHOT: "; name a file that `talos-stacks etcd snapshot` made",
    _NO_HASH: ": it is cut off, or a database that was copied; take another snapshot, or the copy with"
    " --skip-hash-check",
    _WRONG_HASH: ": it is damaged; take another snapshot",
}


class Database:
    """Takes a snapshot piece by piece, as a file that is written to, and keeps none of it."""

    def __init__(self) -> None:
        """Begin before the first byte."""
        self.size = 0
        self._first = b""
        self._last = b""
        self._hash = hashlib.sha256()

    def write(self, piece: bytes) -> int:
        """Take the next piece."""
        self.size += len(piece)
        self._first += piece[: _MAGIC.stop - len(self._first)]
        held = self._last + piece
        self._hash.update(held[:-_HASH])
        self._last = held[-_HASH:]
        return len(piece)

    def flush(self) -> None:
        """Do nothing: nothing is kept."""

    @property
    def sha256(self) -> str:
        """The hash at the end of the snapshot, which names its content."""
        return self._last.hex()

    def check_stream(self) -> None:
        """Raise BrokenStreamError unless a member has sent a complete snapshot.

        Talos ends the stream with status OK even when etcd dies, so only the hash shows that it is complete.
        """
        if defect := self._defect(skip_hash=False):
            raise BrokenStreamError(f"the stream ended after {self.size} bytes, and {defect}; etcd may have stopped")

    def check(self, *, skip_hash: bool = False) -> None:
        """Raise SnapshotError for what is no snapshot, or not the whole of one.

        ``skip_hash`` takes a database that was copied from a machine, which has no hash at its end.
        """
        if defect := self._defect(skip_hash=skip_hash):
            raise SnapshotError(defect + _FILE_HINTS[defect])

    def _defect(self, *, skip_hash: bool) -> str:
        if self._first[_MAGIC] != _BOLT:
            return _NO_SNAPSHOT
        if self.size % _PAGE != _HASH:
            return "" if skip_hash else _NO_HASH
        return "" if self._last == self._hash.digest() else _WRONG_HASH
