"""An image that no cloud can import is told by its first bytes, and each wrong one by what it is."""

import struct

import pytest

from talos_stacks.lifecycle.images.qcow2 import HEAD, fault
from talos_stacks.simulator.images import FORMATS

GB = 10**9
GOOD = FORMATS["qcow2"]()


def changed(offset: int, form: str, value: int) -> bytes:
    """The header with another field."""
    packed = struct.pack(f">{form}", value)
    return GOOD[:offset] + packed + GOOD[offset + len(packed) :]


def test_the_image_of_the_factory_is_right() -> None:
    assert fault(GOOD, 20 * GB) == ""
    assert fault(changed(4, "I", 2), 20 * GB) == ""


@pytest.mark.parametrize(
    ("head", "told"),
    [
        (FORMATS["raw"]()[:HEAD], "is a raw disk, and only qcow2 can be imported"),
        (FORMATS["raw.xz"](), "is compressed with xz, and only qcow2 can be imported"),
        (FORMATS["raw.zst"]()[:HEAD], "is compressed with zstd, and only qcow2 can be imported"),
        (b"\x1f\x8b\x08", "is compressed with gzip, and only qcow2 can be imported"),
        (b"KDMV\x01", "is a disk of VMware, and only qcow2 can be imported"),
        (b"\n<!DOCTYPE html>", "is a web page, and only qcow2 can be imported"),
        (b"", "is no disk image, and only qcow2 can be imported"),
        (GOOD[:80], "ends before its header does"),
        (changed(4, "I", 1), "is qcow2 of version 1, and 2 and 3 are known"),
        (changed(8, "Q", 65536), "needs a backing file, which is not in it"),
        (changed(20, "I", 8), "has clusters of 2^8 bytes, which qcow2 does not allow"),
        (changed(24, "Q", 0), "has a size of 0 bytes, which no disk has"),
        (changed(24, "Q", 1000), "has a size of 1000 bytes, which no disk has"),
        (changed(24, "Q", 1 << 40), f"needs a disk of {1 << 40} bytes, and the smallest root volume has {20 * GB}"),
        (changed(32, "I", 2), "is encrypted"),
        (changed(72, "Q", 1), "was not closed after it was written (it is dirty)"),
        (changed(72, "Q", 2), "is marked as corrupt"),
        (changed(72, "Q", 4), "uses features of qcow2 that an import does not know"),
    ],
)
def test_each_wrong_form_is_named(head: bytes, told: str) -> None:
    assert fault(head, 20 * GB) == told
