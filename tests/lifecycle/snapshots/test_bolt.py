"""The parts of bbolt's layout that etcd relies on, although our own reader does not."""

import struct

import pytest

from talos_stacks.lifecycle.snapshots.bolt import read_bucket, update_bucket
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
