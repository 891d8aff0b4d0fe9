"""Fake disk images. They have the header of their format, and are not bootable."""

import json
import lzma
import re
import struct
from collections.abc import Callable, Mapping

SECTOR = 512
PLATFORMS = frozenset(
    {"akamai", "aws", "azure", "cloudstack", "digital-ocean", "equinixMetal", "exoscale", "gcp", "hcloud", "metal"}
    | {"nocloud", "opennebula", "openstack", "oracle", "scaleway", "upcloud", "vmware", "vultr"}
)
NAME = re.compile(
    r"(?P<platform>[a-zA-Z-]+?)-(?P<arch>amd64|arm64)(?P<secureboot>-secureboot)?\.(?P<format>[a-z0-9.]+)"
)


def _raw() -> bytes:
    """Return a disk with a protective MBR and the signature of a GPT."""
    mbr = bytearray(SECTOR)
    mbr[450] = 0xEE
    mbr[510:512] = b"\x55\xaa"
    return bytes(mbr) + b"EFI PART".ljust(SECTOR, b"\0")


def _zstd(content: bytes) -> bytes:
    """Return a Zstandard frame that stores ``content`` uncompressed (at most 64 KiB)."""
    block = struct.pack("<I", (len(content) << 3) | 1)[:3]
    return b"\x28\xb5\x2f\xfd" + b"\x60" + struct.pack("<H", len(content) - 256) + block + content


def _qcow2() -> bytes:
    """Return the header of an empty version 3 image of 1 GiB."""
    return b"QFI\xfb" + struct.pack(">IQIIQIIQQIIQQQQII", 3, 0, 0, 16, 1 << 30, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 4, 104)


def _iso() -> bytes:
    """Return an ISO 9660 image with its primary volume descriptor."""
    return bytes(16 * 2048) + b"\x01CD001\x01".ljust(2048, b"\0")


FORMATS: Mapping[str, Callable[[], bytes]] = {
    "raw": _raw,
    "raw.xz": lambda: lzma.compress(_raw()),
    "raw.zst": lambda: _zstd(_raw()),
    "qcow2": _qcow2,
    "iso": _iso,
}


def build_image(name: str, schematic: str = "", version: str = "") -> bytes | None:
    """Return the image with a file name such as nocloud-amd64.raw.xz, or None if the factory has no such file.

    A qcow2 image or an ISO has a label after its header, so that a cloud or a BMC can identify it without its URL.
    """
    match = NAME.fullmatch(name)
    if not match or match["platform"] not in PLATFORMS or match["format"] not in FORMATS:
        return None
    content = FORMATS[match["format"]]()
    if match["format"] not in ("qcow2", "iso"):
        return content
    label = {"schematic": schematic, "version": version, "platform": match["platform"]}
    return content.ljust(SECTOR, b"\0") + json.dumps(label).encode()


def read_label(content: bytes, image_format: str = "qcow2") -> dict[str, str]:
    """Return the schematic, version and platform of a fake image in a format, or {} for any other file."""
    header = FORMATS[image_format]().ljust(SECTOR, b"\0")
    try:
        fields: dict[str, str] = json.loads(content[len(header) :]) if content.startswith(header) else {}
    except ValueError:
        return {}
    return fields
