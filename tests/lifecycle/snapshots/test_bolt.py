"""The parts of bbolt's layout that etcd relies on, although our own reader does not."""

import struct

import pytest

from talos_stacks.lifecycle.snapshots.bolt import has_damaged_meta_page, read_bucket, require_all_pages, update_bucket
from tests.lifecycle.snapshots.files import cluster_snapshot

PAGE = 4096
HEADER = struct.Struct("<QHHI")
"""A page's number, flags, number of elements and number of further pages."""


def reader(database):
    return lambda offset, length: database[offset : offset + length]


def update(value):
    return update_bucket(reader(cluster_snapshot([])), b"meta", {b"key": value})


def test_each_written_page_has_its_own_number():
    changed = update(b"value")
    assert [HEADER.unpack_from(changed.head, number * PAGE)[0] for number in (0, 1)] == [0, 1]
    assert HEADER.unpack_from(changed.tail)[0] * PAGE == changed.end


def test_inline_bucket_has_no_page_number():
    inline = update(b"value").tail.partition(b"meta")[2]
    assert struct.unpack_from("<Q", inline) == (0,)
    assert HEADER.unpack_from(inline, 16) == (0, 2, 1, 0)


@pytest.mark.parametrize(("excess", "pages"), [(0, 1), (1, 2)])
def test_root_gets_a_second_page_only_when_the_first_is_full(excess, pages):
    room = PAGE - len(update(b"v").tail.rstrip(b"\0")) + 1
    tail = update(b"v" * (room + excess)).tail
    assert (len(tail), HEADER.unpack_from(tail)[3]) == (pages * PAGE, pages - 1)


def with_root_behind(children):
    """Return a database whose root is a chain of branch pages from page 2, with its former root in the last page."""
    database = cluster_snapshot([], compacted=7)
    branches = [HEADER.pack(2 + index, 1, 1, 0) + struct.pack("<8xQ", child) for index, child in enumerate(children)]
    return database[: 2 * PAGE] + b"".join(page.ljust(PAGE, b"\0") for page in branches) + database[2 * PAGE :]


def test_bucket_is_found_below_several_branch_pages():
    assert b"finishedCompactRev" in read_bucket(reader(with_root_behind([3, 4, 5, 6])), b"meta")


def test_branch_pages_that_form_a_cycle_are_damage():
    with pytest.raises(ValueError, match="not part of a bucket"):
        read_bucket(reader(with_root_behind([3, 2])), b"meta")


def updated(database, value):
    changed = update_bucket(reader(database), b"meta", {b"key": value})
    return changed.head + database[len(changed.head) : changed.end] + changed.tail


@pytest.mark.parametrize("pages", [1, 3])
def test_meta_pages_count_the_new_root_and_have_no_freelist(pages):
    value = b"v" * ((pages - 1) * PAGE + 1)
    database = updated(cluster_snapshot([]), value)
    for number in (0, 1):
        assert HEADER.unpack_from(database, number * PAGE) == (number, 4, 0, 0)
        root, _, freelist, page_count = struct.unpack_from("<QQQQ", database, number * PAGE + 32)
        assert (root, freelist, page_count) == (4, 2**64 - 1, 4 + pages)
    assert len(database) == (4 + pages) * PAGE
    assert read_bucket(reader(database), b"meta") == {b"key": value}


def test_only_the_elements_of_the_root_are_marked_as_buckets():
    tail = update(b"value").tail
    assert [struct.unpack_from("<I", tail, offset)[0] for offset in (16, 32)] == [1, 1]
    assert struct.unpack_from("<I", tail.partition(b"meta")[2], 32) == (0,)


def with_transaction(page, transaction):
    meta = page[16:64] + struct.pack("<Q", transaction)
    checksum = 0xCBF29CE484222325  # FNV-1a
    for byte in meta:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    return (page[:16] + meta + struct.pack("<Q", checksum)).ljust(PAGE, b"\0")


@pytest.mark.parametrize(("transactions", "expected"), [((2, 3), b"second"), ((4, 3), b"first")])
def test_newest_transaction_counts_wherever_its_root_is(transactions, expected):
    first = updated(cluster_snapshot([]), b"first")
    second = updated(first, b"second")
    database = b"".join(map(with_transaction, (first, second), transactions, strict=True)) + second[2 * PAGE :]
    assert read_bucket(reader(database), b"meta") == {b"key": expected}


def without_pages(database, *numbers):
    pages = (database[start : start + PAGE] for start in range(0, len(database), PAGE))
    return b"".join(bytes(PAGE) if number in numbers else page for number, page in enumerate(pages))


@pytest.mark.parametrize("damaged", [(), (0,), (1,)])
def test_one_meta_page_is_enough(damaged):
    read_at = reader(without_pages(cluster_snapshot([], compacted=7), *damaged))
    assert has_damaged_meta_page(read_at) is bool(damaged)
    assert b"finishedCompactRev" in read_bucket(read_at, b"meta")


def test_database_without_a_meta_page_is_rejected():
    with pytest.raises(ValueError, match="both meta pages"):
        read_bucket(reader(without_pages(cluster_snapshot([]), 0, 1)), b"meta")


def test_missing_bucket_is_named():
    with pytest.raises(ValueError, match="the bucket other is missing"):
        read_bucket(reader(cluster_snapshot([])), b"other")


@pytest.mark.parametrize("chunk", [1000, PAGE, 5 * PAGE + 1])
@pytest.mark.parametrize(
    ("number", "page"),
    [
        pytest.param(4, b"", id="zeros for a branch"),
        pytest.param(5, b"", id="zeros for a leaf"),
        pytest.param(5, HEADER.pack(9, 2, 0, 0), id="another leaf"),
        pytest.param(5, HEADER.pack(5, 0x10, 0, 0), id="a freelist"),
    ],
)
def test_each_page_of_a_bucket_must_be_in_its_place(chunk, number, page):
    def check(database):
        chunks = [database[start : start + chunk] for start in range(0, len(database), chunk)]
        require_all_pages(reader(database), lambda consume: list(map(consume, chunks)))

    whole = cluster_snapshot([], has_key_pages=True)
    check(whole)
    with pytest.raises(ValueError, match=f"page {number} is missing"):
        check(whole[: number * PAGE] + page.ljust(PAGE, b"\0") + whole[(number + 1) * PAGE :])


def test_copy_of_a_page_in_another_place_does_not_stand_for_it():
    whole = cluster_snapshot([], has_key_pages=True)
    database = without_pages(whole[: 3 * PAGE] + whole[5 * PAGE : 6 * PAGE] + whole[4 * PAGE :], 5)
    with pytest.raises(ValueError, match="page 5 is missing"):
        require_all_pages(reader(database), lambda consume: consume(database))


def test_file_that_ends_in_the_checksum_of_a_meta_page_is_damaged():
    assert has_damaged_meta_page(reader(cluster_snapshot([])[: PAGE + 79]))


def test_root_of_zeros_is_not_taken_for_a_database_without_buckets():
    database = without_pages(cluster_snapshot([]), 2)
    with pytest.raises(ValueError, match="not part of a bucket"):
        require_all_pages(reader(database), lambda consume: consume(database))
