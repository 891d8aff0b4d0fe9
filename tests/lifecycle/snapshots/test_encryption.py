"""Encrypting, decrypting and verifying snapshots."""

import asyncio
import io
import tracemalloc
from collections.abc import AsyncIterator

import pytest

from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile, encrypt
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from tests.lifecycle.snapshots.files import snapshot

pytestmark = pytest.mark.slow

IDENTITY = settings.new_identity()
RECIPIENT = settings.recipient_of(IDENTITY)
SNAPSHOT = snapshot(300)


async def pieces(data: bytes, size: int = 32768) -> AsyncIterator[bytes]:
    for start in range(0, len(data), size):
        yield data[start : start + size]


async def encrypted(data: bytes = SNAPSHOT) -> io.BytesIO:
    file = io.BytesIO()
    await encrypt(pieces(data), [RECIPIENT], file)
    return file


async def decrypted(file: SnapshotFile) -> bytes:
    return b"".join([chunk async for chunk in file.chunks()])


@pytest.mark.parametrize("size", [1, 31, 32, 33, 4096, 1 << 21])
async def test_snapshot_round_trips_with_any_chunk_size(size: int) -> None:
    data, file = snapshot(4), io.BytesIO()
    database = await encrypt(pieces(data, size), [RECIPIENT], file)
    assert data[:4096] not in file.getvalue()
    stored = SnapshotFile(file, IDENTITY)
    assert stored.check().sha256 == database.sha256 == data[-32:].hex()
    assert await decrypted(stored) == data
    assert await decrypted(stored) == data


async def test_decrypted_chunks_are_large():
    file = SnapshotFile(await encrypted(), IDENTITY)
    file.check()
    sizes = [len(chunk) async for chunk in file.chunks()]
    assert sum(sizes) == len(SNAPSHOT) and set(sizes[:-1]) == {256 * 1024}


async def test_memory_does_not_grow_with_the_snapshot(tmp_path):
    data = snapshot(4096)
    with (tmp_path / "snapshot.age").open("w+b") as file:
        tracemalloc.start()
        try:
            await encrypt(pieces(data, 256 * 1024), [RECIPIENT], file)
            stored = SnapshotFile(file, IDENTITY)
            stored.check()
            size = sum([len(chunk) async for chunk in stored.chunks()])
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert size == len(data) and peak < len(data) / 4


async def test_each_recipient_can_decrypt() -> None:
    other = settings.new_identity()
    file = io.BytesIO()
    await encrypt(pieces(SNAPSHOT), [RECIPIENT, settings.recipient_of(other)], file)
    for identity in (IDENTITY, other, f"# created: now\n{settings.new_identity()}\n{other}\n"):
        SnapshotFile(file, identity).check()


async def test_wrong_key_is_rejected() -> None:
    with pytest.raises(SnapshotError, match="not encrypted to this stack's key"):
        SnapshotFile(await encrypted(), settings.new_identity()).check()


@pytest.mark.parametrize("identity", ["", "AGE-SECRET-KEY-1HUNTER2", IDENTITY[:-1]], ids=["empty", "short", "cut off"])
async def test_invalid_identity_is_rejected_without_showing_it(identity: str) -> None:
    with pytest.raises(SnapshotError, match="age identity") as error:
        SnapshotFile(await encrypted(), identity).check()
    assert "HUNTER2" not in str(error.value) and IDENTITY[:-1] not in str(error.value)


@pytest.mark.parametrize("left", [10, 300, 100_000, -1])
async def test_truncated_encrypted_file_is_rejected(left: int) -> None:
    with pytest.raises(SnapshotError, match=r"not an etcd snapshot|truncated or corrupt"):
        SnapshotFile(io.BytesIO((await encrypted()).getvalue()[:left]), IDENTITY).check()


async def test_corrupt_encrypted_file_is_rejected() -> None:
    data = bytearray((await encrypted()).getvalue())
    data[len(data) // 2] ^= 1
    with pytest.raises(SnapshotError, match="truncated or corrupt"):
        SnapshotFile(io.BytesIO(bytes(data)), IDENTITY).check()


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (b"", "is not an etcd snapshot"),
        (b"hello\n" * 1000, "is not an etcd snapshot"),
        (SNAPSHOT[:-1], "has no trailing hash"),
        (SNAPSHOT[:4096], "has no trailing hash"),
        (SNAPSHOT[:-4096], "does not match its hash"),
        (SNAPSHOT[:5000] + b"x" + SNAPSHOT[5001:], "does not match its hash"),
    ],
)
async def test_incomplete_snapshot_is_neither_stored_nor_read(data: bytes, expected: str) -> None:
    with pytest.raises(SnapshotError, match=expected):
        await encrypt(pieces(data), [RECIPIENT], io.BytesIO())
    with pytest.raises(SnapshotError, match=expected):
        SnapshotFile(io.BytesIO(data), IDENTITY).check()


async def test_plaintext_is_read_and_copied_database_needs_skip_hash() -> None:
    assert await decrypted(SnapshotFile(io.BytesIO(SNAPSHOT), "")) == SNAPSHOT
    copied = SnapshotFile(io.BytesIO(SNAPSHOT[:-32]), "")
    copied.check(skip_hash=True)
    with pytest.raises(SnapshotError, match="--skip-hash-check"):
        copied.check()


async def test_full_disk_error_is_reported() -> None:
    class Full(io.BytesIO):
        def write(self, data: object) -> int:
            raise OSError(28, "No space left on device")

    with pytest.raises(SnapshotError, match="No space left"):
        await asyncio.wait_for(encrypt(pieces(SNAPSHOT, 4096), [RECIPIENT], Full()), 10)


async def test_closing_the_stream_early_stops_decryption() -> None:
    file = SnapshotFile(await encrypted(), IDENTITY)
    file.check()
    stream = file.chunks()
    assert await anext(stream)
    await asyncio.wait_for(stream.aclose(), 10)  # type: ignore[attr-defined]  # a generator


@pytest.mark.parametrize("is_encrypted", [False, True])
async def test_part_is_read_without_the_rest_of_the_file(is_encrypted):
    data = snapshot(256, records=bytes(range(251)) * 2000)
    stored = await encrypted(data) if is_encrypted else io.BytesIO(data)
    file = SnapshotFile(stored, IDENTITY)
    file.check()
    for offset, length in ((0, 24), (262_000, 1000), (300_000, 4096)):
        assert file.read_at(offset, length) == data[offset : offset + length]
        assert stored.tell() < len(data)


def test_read_error_is_not_taken_for_the_end_of_a_copied_database():
    class Damaged(io.BytesIO):
        def read(self, size):
            if self.tell():
                raise OSError(5, "Input/output error")
            return super().read(size)

    with pytest.raises(SnapshotError, match="Input/output error"):
        SnapshotFile(Damaged(SNAPSHOT), "").check(skip_hash=True)


async def test_file_that_is_truncated_after_its_check_fails_the_stream():
    stored = await encrypted()
    file = SnapshotFile(stored, IDENTITY)
    file.check()
    stored.truncate(100_000)
    with pytest.raises(SnapshotError):
        await decrypted(file)


async def test_damaged_header_is_not_blamed_on_the_key():
    with pytest.raises(SnapshotError, match="corrupt"):
        SnapshotFile(io.BytesIO((await encrypted()).getvalue()[:40]), IDENTITY).check()


def test_recipient_with_a_typo_is_detected() -> None:
    wrong = RECIPIENT[:-1] + ("q" if RECIPIENT[-1] != "q" else "p")
    assert list(settings.invalid_recipients([RECIPIENT, wrong])) == [wrong]


def test_size_is_that_of_the_checked_plaintext():
    file = SnapshotFile(io.BytesIO(SNAPSHOT), "")
    assert file.size == 0
    file.check()
    assert file.size == len(SNAPSHOT)
