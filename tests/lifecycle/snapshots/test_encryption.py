"""What is taken for a whole snapshot, and that only its keys read it."""

import asyncio
import io
import tracemalloc
from collections.abc import AsyncIterator

import pytest

from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.encryption import Sealed, seal
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from tests.lifecycle.snapshots.files import snapshot

IDENTITY = keys.new_identity()
RECIPIENT = keys.recipient_of(IDENTITY)
SNAPSHOT = snapshot(300)


async def pieces(data: bytes, size: int = 32768) -> AsyncIterator[bytes]:
    for start in range(0, len(data), size):
        yield data[start : start + size]


async def sealed(data: bytes = SNAPSHOT) -> io.BytesIO:
    file = io.BytesIO()
    await seal(pieces(data), [RECIPIENT], file)
    return file


async def opened(file: Sealed) -> bytes:
    return b"".join([piece async for piece in file.pieces()])


@pytest.mark.parametrize("size", [1, 31, 4096, 1 << 21])
async def test_a_snapshot_comes_out_as_it_went_in(size: int) -> None:
    data, file = snapshot(4), io.BytesIO()
    database = await seal(pieces(data, size), [RECIPIENT], file)
    assert data[:4096] not in file.getvalue()
    found = Sealed(file, IDENTITY)
    assert found.check().sha256 == database.sha256 == data[-32:].hex()
    assert await opened(found) == data
    assert await opened(found) == data


async def test_decrypted_pieces_are_large_and_few():
    file = Sealed(await sealed(), IDENTITY)
    file.check()
    sizes = [len(piece) async for piece in file.pieces()]
    assert sum(sizes) == len(SNAPSHOT) and set(sizes[:-1]) == {256 * 1024}


async def test_memory_does_not_grow_with_the_snapshot(tmp_path):
    data = snapshot(4096)
    with (tmp_path / "snapshot.age").open("w+b") as file:
        tracemalloc.start()
        try:
            await seal(pieces(data, 256 * 1024), [RECIPIENT], file)
            stored = Sealed(file, IDENTITY)
            stored.check()
            size = sum([len(piece) async for piece in stored.pieces()])
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert size == len(data) and peak < len(data) / 4


async def test_each_of_several_keys_reads_it() -> None:
    other = keys.new_identity()
    file = io.BytesIO()
    await seal(pieces(SNAPSHOT), [RECIPIENT, keys.recipient_of(other)], file)
    for identity in (IDENTITY, other, f"# created: now\n{keys.new_identity()}\n{other}\n"):
        Sealed(file, identity).check()


async def test_another_key_is_refused() -> None:
    with pytest.raises(SnapshotError, match="encrypted to other keys than that of this stack"):
        Sealed(await sealed(), keys.new_identity()).check()


@pytest.mark.parametrize("identity", ["", "AGE-SECRET-KEY-1HUNTER2", IDENTITY[:-1]], ids=["empty", "short", "cut off"])
async def test_what_is_no_key_is_refused_without_showing_it(identity: str) -> None:
    with pytest.raises(SnapshotError, match="age identity") as error:
        Sealed(await sealed(), identity).check()
    assert "HUNTER2" not in str(error.value) and IDENTITY[:-1] not in str(error.value)


@pytest.mark.parametrize("left", [10, 300, 100_000, -1])
async def test_an_encrypted_file_that_is_cut_off_is_refused(left: int) -> None:
    with pytest.raises(SnapshotError, match=r"no snapshot of etcd|cut off or damaged"):
        Sealed(io.BytesIO((await sealed()).getvalue()[:left]), IDENTITY).check()


async def test_a_damaged_encrypted_file_is_refused() -> None:
    data = bytearray((await sealed()).getvalue())
    data[len(data) // 2] ^= 1
    with pytest.raises(SnapshotError, match="cut off or damaged"):
        Sealed(io.BytesIO(bytes(data)), IDENTITY).check()


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "it is no snapshot of etcd"),
        (b"hello\n" * 1000, "it is no snapshot of etcd"),
        (SNAPSHOT[:-1], "it has no hash at its end"),
        (SNAPSHOT[:4096], "it has no hash at its end"),
        (SNAPSHOT[:-4096], "its hash is another one"),
        (SNAPSHOT[:5000] + b"x" + SNAPSHOT[5001:], "its hash is another one"),
    ],
)
async def test_what_is_no_whole_snapshot_is_neither_kept_nor_read(data: bytes, said: str) -> None:
    with pytest.raises(SnapshotError, match=said):
        await seal(pieces(data), [RECIPIENT], io.BytesIO())
    with pytest.raises(SnapshotError, match=said):
        Sealed(io.BytesIO(data), IDENTITY).check()


async def test_a_file_of_talosctl_is_read_and_a_copied_database_where_that_is_said() -> None:
    assert await opened(Sealed(io.BytesIO(SNAPSHOT), "")) == SNAPSHOT
    copied = Sealed(io.BytesIO(SNAPSHOT[:-32]), "")
    copied.check(skip_hash=True)
    with pytest.raises(SnapshotError, match="--skip-hash-check"):
        copied.check()


async def test_a_full_disk_ends_it_with_its_reason() -> None:
    class Full(io.BytesIO):
        def write(self, data: object) -> int:
            raise OSError(28, "No space left on device")

    with pytest.raises(SnapshotError, match="No space left"):
        await asyncio.wait_for(seal(pieces(SNAPSHOT), [RECIPIENT], Full()), 10)


async def test_who_stops_reading_leaves_nothing_running() -> None:
    file = Sealed(await sealed(), IDENTITY)
    file.check()
    found = file.pieces()
    assert await anext(found)
    await asyncio.wait_for(found.aclose(), 10)  # type: ignore[attr-defined]  # a generator


def test_a_misspelt_recipient_is_named() -> None:
    wrong = RECIPIENT[:-1] + ("q" if RECIPIENT[-1] != "q" else "p")
    assert list(keys.not_recipients([RECIPIENT, wrong])) == [wrong]
