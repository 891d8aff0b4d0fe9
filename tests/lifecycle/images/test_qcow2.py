"""Recognizing images that cannot be imported from their first bytes."""

import struct

import pytest

from talos_stacks.lifecycle.images.upload import HEADER_BYTES, import_problem
from talos_stacks.simulator.image_factory.images import FORMATS

GB = 10**9
GOOD = FORMATS["qcow2"]()


def changed(offset: int, form: str, value: int) -> bytes:
    """Return the valid header with one field changed."""
    packed = struct.pack(f">{form}", value)
    return GOOD[:offset] + packed + GOOD[offset + len(packed) :]


def test_image_factory_qcow2_is_accepted() -> None:
    assert import_problem(GOOD, 20 * GB) == ""
    assert import_problem(changed(4, "I", 2), 20 * GB) == ""


@pytest.mark.parametrize(
    ("head", "expected"),
    [
        (FORMATS["raw"]()[:HEADER_BYTES], "is a raw disk, but only qcow2 can be imported"),
        (FORMATS["raw.xz"](), "is compressed with xz, but only qcow2 can be imported"),
        (FORMATS["raw.zst"]()[:HEADER_BYTES], "is compressed with zstd, but only qcow2 can be imported"),
        (b"\x1f\x8b\x08", "is compressed with gzip, but only qcow2 can be imported"),
        (b"KDMV\x01", "is a VMware disk, but only qcow2 can be imported"),
        (b"\n<!DOCTYPE html>", "is a web page, but only qcow2 can be imported"),
        (b"", "is not a disk image, but only qcow2 can be imported"),
        (GOOD[:80], "has a truncated header"),
        (changed(4, "I", 1), "is qcow2 version 1, but only versions 2 and 3 are supported"),
        (changed(8, "Q", 65536), "depends on a backing file"),
        (changed(20, "I", 8), "has an invalid cluster size of 2^8 bytes"),
        (changed(24, "Q", 0), "has an invalid virtual size of 0 bytes"),
        (changed(24, "Q", 1000), "has an invalid virtual size of 1000 bytes"),
        (changed(24, "Q", 1 << 40), f"needs a disk of {1 << 40} bytes, but the smallest root volume has {20 * GB}"),
        (changed(32, "I", 2), "is encrypted"),
        (changed(72, "Q", 1), "is marked as dirty (it was not closed cleanly)"),
        (changed(72, "Q", 2), "is marked as corrupt"),
        (changed(72, "Q", 4), "uses qcow2 features that the import does not support"),
    ],
)
def test_each_problem_is_described(head: bytes, expected: str) -> None:
    assert import_problem(head, 20 * GB) == expected
