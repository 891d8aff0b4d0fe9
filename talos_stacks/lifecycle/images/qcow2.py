"""Check from its first bytes whether a disk image is a qcow2 file that a cloud can import."""

import struct

HEADER_BYTES = 512
"""Bytes needed to identify an image. A qcow2 header has 104, and a raw disk's boot signature ends at 512."""
_MAGIC = b"QFI\xfb"
_OTHER_FORMATS = {
    b"\xfd7zXZ\x00": "is compressed with xz",
    b"\x28\xb5\x2f\xfd": "is compressed with zstd",
    b"\x1f\x8b": "is compressed with gzip",
    b"KDMV": "is a VMware disk",
    b"<": "is a web page",
}
_RAW = b"\x55\xaa"
_SECTOR = 512
_DIRTY, _CORRUPT = 1, 2
_HEADER = struct.Struct(">4sIQIIQI")
"""Magic, version, offset and length of the backing file's name, cluster bits, virtual size, encryption."""
_FEATURES = 72
_V3_HEADER_SIZE = 104
"""The header size in bytes, from version 3 on."""


def import_problem(head: bytes, largest: int) -> str:
    """Return why an image with these first bytes cannot be imported to a disk of ``largest`` bytes, or an empty string.

    The header layout is documented in QEMU's docs/interop/qcow2.
    """
    if not head.startswith(_MAGIC):
        return _describe_other_format(head)
    if len(head) < _V3_HEADER_SIZE:
        return "has a truncated header"
    _, version, backing, _, bits, size, encryption = _HEADER.unpack_from(head)
    if version not in (2, 3):
        return f"is qcow2 version {version}, but only versions 2 and 3 are supported"
    features = struct.unpack_from(">Q", head, _FEATURES)[0] if version == 3 else 0
    problems = {
        "depends on a backing file": backing,
        "is encrypted": encryption,
        "is marked as dirty (it was not closed cleanly)": features & _DIRTY,
        "is marked as corrupt": features & _CORRUPT,
        "uses qcow2 features that the import does not support": features,
        f"has an invalid cluster size of 2^{bits} bytes": not 9 <= bits <= 21,
        f"has an invalid virtual size of {size} bytes": size == 0 or size % _SECTOR,
        f"needs a disk of {size} bytes, but the smallest root volume has {largest}": size > largest,
    }
    return next((message for message, applies in problems.items() if applies), "")


def _describe_other_format(head: bytes) -> str:
    """Describe a file that is not qcow2."""
    if head[_SECTOR - 2 : _SECTOR] == _RAW:
        return "is a raw disk, but only qcow2 can be imported"
    formats = (message for magic, message in _OTHER_FORMATS.items() if head.lstrip().startswith(magic))
    return f"{next(formats, 'is not a disk image')}, but only qcow2 can be imported"
