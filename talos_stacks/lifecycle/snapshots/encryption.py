"""Encrypting what comes in and decrypting what goes out, piece by piece: the whole is never in memory or on a disk."""

import asyncio
import contextlib
import io
import os
from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, BinaryIO

import pyrage

from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.database import Database
from talos_stacks.lifecycle.snapshots.errors import SnapshotError

_PIECE = 256 * 1024  # bytes; each piece costs a switch between threads
_AGE = b"age-encryption.org/v1\n"
_CUT_OFF = "it cannot be decrypted to its end: it is cut off or damaged; take another snapshot"


async def seal(pieces: AsyncIterator[bytes], recipients: Iterable[str], into: BinaryIO) -> Database:
    """Encrypt a snapshot into a file, and return what it is once that was checked. Raises SnapshotError."""
    known = keys.recipients(recipients)
    reading, writing = os.pipe()  # pyrage pulls what it encrypts
    sealing = asyncio.create_task(asyncio.to_thread(_encrypt, reading, into, known))
    database = Database()
    try:
        with os.fdopen(writing, "wb", buffering=0) as pipe:
            async for piece in pieces:
                database.write(piece)
                await asyncio.to_thread(_write_all, pipe, piece)
    except BrokenPipeError:  # the other side has the reason
        pass
    finally:
        await sealing
    database.check_stream()
    return database


def _encrypt(reading: int, into: BinaryIO, recipients: list[pyrage.x25519.Recipient]) -> None:
    with os.fdopen(reading, "rb", buffering=_PIECE) as pipe:
        try:
            pyrage.encrypt_io(pipe, into, recipients)  # type: ignore[arg-type]  # any file will do
        except pyrage.EncryptError as error:
            raise SnapshotError(f"it cannot be written: {error}") from None


def _write_all(pipe: BinaryIO, piece: bytes) -> None:
    left = memoryview(piece)
    while left:
        left = left[pipe.write(left) :]


class Sealed:
    """A snapshot in a file that can be read again and again: encrypted, or as talosctl writes it."""

    def __init__(self, file: BinaryIO, identity: str) -> None:
        """Read nothing yet; ``identity`` may hold several, a line each. What is not encrypted needs none."""
        self._file = file
        self._identity = identity
        self._encrypted = False

    def check(self, *, skip_hash: bool = False) -> Database:
        """Read it to its end. Raises SnapshotError for a wrong file and for a wrong key."""
        self._file.seek(0)
        self._encrypted = self._file.read(len(_AGE)) == _AGE
        database = Database()
        self._pour(database.write)
        database.check(skip_hash=skip_hash)
        return database

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield it in clear, once it was checked."""
        reading, writing = os.pipe()
        pouring = asyncio.create_task(asyncio.to_thread(self._pour_into, writing))
        try:
            with os.fdopen(reading, "rb") as pipe:  # buffered, so that a read returns a full piece
                while piece := await asyncio.to_thread(pipe.read, _PIECE):
                    yield piece
        finally:
            await pouring

    def _pour_into(self, writing: int) -> None:
        with contextlib.suppress(BrokenPipeError), os.fdopen(writing, "wb", buffering=0) as pipe:
            self._pour(lambda piece: _write_all(pipe, piece))

    def _pour(self, take: Callable[[bytes], object]) -> None:
        self._file.seek(0)
        if self._encrypted:
            self._decrypt(_Taker(take))
            return
        while piece := self._file.read(_PIECE):
            take(piece)

    def _decrypt(self, taker: "_Taker") -> None:
        try:
            pyrage.decrypt_io(self._file, taker, keys.identities(self._identity))  # type: ignore[arg-type]  # as above
        except pyrage.DecryptError as error:
            if "No matching keys" not in str(error):
                raise SnapshotError(_CUT_OFF) from None
            raise SnapshotError(
                "it is encrypted to other keys than that of this stack; take the identity of one of its recipients"
            ) from None
        except OSError as error:
            if isinstance(error, BrokenPipeError):
                raise
            raise SnapshotError(_CUT_OFF) from None


class _Taker(io.BufferedIOBase):
    """A file for pyrage to write to."""

    def __init__(self, take: Callable[[bytes], object]) -> None:
        self._take = take

    def write(self, piece: Any) -> int:
        """Pass a piece on."""
        self._take(piece)
        return len(piece)
