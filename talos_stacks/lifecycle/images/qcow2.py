"""What the first bytes of a disk image say: whether it is a qcow2 file that a cloud can import."""

import struct

HEAD = 512
"""Bytes that are enough to tell: the header of qcow2 has 104, and a raw disk shows itself at the end of these."""
_MAGIC = b"QFI\xfb"
_OTHERS = {
    b"\xfd7zXZ\x00": "is compressed with xz",
    b"\x28\xb5\x2f\xfd": "is compressed with zstd",
    b"\x1f\x8b": "is compressed with gzip",
    b"KDMV": "is a disk of VMware",
    b"<": "is a web page",
}
_RAW = b"\x55\xaa"
_SECTOR = 512
_DIRTY, _CORRUPT = 1, 2
_HEADER = struct.Struct(">4sIQIIQI")
"""Magic, version, offset and length of the backing file's name, cluster bits, virtual size, encryption."""
_FEATURES = 72
_LONG = 104
"""Bytes of the header from version 3 on."""


def fault(head: bytes, largest: int) -> str:
    """Return what is wrong with an image that begins like this, for a disk of ``largest`` bytes; else nothing.

    The layout is that of QEMU's docs/interop/qcow2.
    """
    if not head.startswith(_MAGIC):
        return _form(head)
    if len(head) < _LONG:
        return "ends before its header does"
    _, version, backing, _, bits, size, encryption = _HEADER.unpack_from(head)
    if version not in (2, 3):
        return f"is qcow2 of version {version}, and 2 and 3 are known"
    features = struct.unpack_from(">Q", head, _FEATURES)[0] if version == 3 else 0
    wrong = {
        "needs a backing file, which is not in it": backing,
        "is encrypted": encryption,
        "was not closed after it was written (it is dirty)": features & _DIRTY,
        "is marked as corrupt": features & _CORRUPT,
        "uses features of qcow2 that an import does not know": features,
        f"has clusters of 2^{bits} bytes, which qcow2 does not allow": not 9 <= bits <= 21,
        f"has a size of {size} bytes, which no disk has": size == 0 or size % _SECTOR,
        f"needs a disk of {size} bytes, and the smallest root volume has {largest}": size > largest,
    }
    return next((message for message, is_so in wrong.items() if is_so), "")


def _form(head: bytes) -> str:
    """Say what a file is instead."""
    if head[_SECTOR - 2 : _SECTOR] == _RAW:
        return "is a raw disk, and only qcow2 can be imported"
    known = next((message for magic, message in _OTHERS.items() if head.lstrip().startswith(magic)), "is no disk image")
    return f"{known}, and only qcow2 can be imported"
