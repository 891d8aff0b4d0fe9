"""The schematics, disk images and container images that exist in a lab."""

import hashlib
import json
import lzma
import re
import struct
from collections.abc import Callable, Mapping
from compression import zstd
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from talos_stacks.machinery.encode import with_sorted_keys
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.compatibility import NEXT_TALOS, OLDEST_TALOS, SUPPORT
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.topology.talos_platforms import TALOS_PLATFORMS

OFFICIAL_EXTENSIONS = frozenset(
    f"siderolabs/{name}"
    for line in Path(__file__).with_name("extensions.txt").read_text(encoding="utf-8").splitlines()
    if not line.startswith("#")
    for name in line.split()
)

_SCHEMA: Mapping[str, Any] = {
    "overlay": {"image": str, "name": str, "options": dict},
    "customization": {
        "extraKernelArgs": [str],
        "meta": [{"key": int, "value": str}],
        "systemExtensions": {"officialExtensions": [str]},
        "bootloader": str,
        "secureboot": {"enrollKeys": str, "includeWellKnownCertificates": bool},
    },
}
"""All schematic keys and their types, in canonical order."""

_SECTOR = 512
PLATFORMS = frozenset({*TALOS_PLATFORMS, "equinixMetal"})
NAME = re.compile(
    r"(?P<platform>[a-zA-Z-]+?)-(?P<arch>amd64|arm64)(?P<secureboot>-secureboot)?\.(?P<format>[a-z0-9.]+)"
)

SERVED = tuple((1, minor) for minor in range(SUPPORT[OLDEST_TALOS].upgrade_from.minor, NEXT_TALOS.minor + 1))
"""The Talos minor versions that are served: the supported ones, those that can be upgraded to them, and the next."""
_VERSION = re.compile(r"v?(\d+)\.(\d+)\.(\d+)(-(?:alpha|beta|rc)\.\d+)?")
_LAST_OFFICIAL = (1, 13)  # later versions publish installers only through the Image Factory
_OFFICIAL = re.compile(r"[^/]+/siderolabs/installer")
_FACTORY = re.compile(
    r"[^/]+/(?:.+/)?(?:(?P<platform>[a-zA-Z-]+)-)??installer(?:-secureboot)?/(?P<schematic>[0-9a-f]{64})"
)
_KUBERNETES = re.compile(r"ghcr\.io/siderolabs/kubelet|registry\.k8s\.io/kube-[a-z-]+")
_UNRELEASED_PATCH = 90  # far beyond the patch releases of any minor version


class SchematicError(Exception):
    """An invalid schematic."""


def canonicalize(text: str) -> str:
    """Return a schematic's canonical YAML: keys in a fixed order, and empty values omitted.

    Raises SchematicError for unknown keys, wrong types and extensions that are not official.
    """
    try:
        raw = next(iter(load(text)), None)
    except ConfigError as error:
        raise SchematicError(f"not YAML: {error}") from error
    value = _normalize(raw if raw is not None else {}, _SCHEMA, "schematic")
    value.setdefault("customization", {})
    extensions = value["customization"].get("systemExtensions", {}).get("officialExtensions", [])
    unknown = [name for name in extensions if name not in OFFICIAL_EXTENSIONS]
    if unknown:
        raise SchematicError(f"official extension {', '.join(unknown)} is not available for the Talos version")
    return dump([value])


@cache
def _customization(text: str) -> Mapping[str, Any]:
    section: Mapping[str, Any] = (next(iter(load(text)), None) or {}).get("customization", {})
    return section


def extensions_in(text: str) -> tuple[str, ...]:
    return tuple(_customization(text).get("systemExtensions", {}).get("officialExtensions", ()))


def kernel_arguments_in(text: str) -> tuple[str, ...]:
    return tuple(_customization(text).get("extraKernelArgs", ()))


def schematic_id(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _normalize(value: Any, schema: Any, path: str) -> Any:
    if isinstance(schema, dict):
        if not isinstance(value, dict):
            raise SchematicError(f"{path}: expected a mapping")
        unknown = [str(key) for key in value if key not in schema]
        if unknown:
            raise SchematicError(f"{path}: field {', '.join(unknown)} not found")
        section = {key: _normalize(value[key], kind, f"{path}.{key}") for key, kind in schema.items() if key in value}
        return {key: item for key, item in section.items() if item not in ({}, [], "", False, None)}
    if isinstance(schema, list):
        if not isinstance(value, list):
            raise SchematicError(f"{path}: expected a list")
        return [_normalize(item, schema[0], f"{path}[{index}]") for index, item in enumerate(value)]
    if not isinstance(value, schema):
        raise SchematicError(f"{path}: expected {schema.__name__}")
    return with_sorted_keys(value)


def _raw() -> bytes:
    """Return a disk with a protective MBR and the signature of a GPT."""
    mbr = bytearray(_SECTOR)
    mbr[450] = 0xEE
    mbr[510:512] = b"\x55\xaa"
    return bytes(mbr) + b"EFI PART".ljust(_SECTOR, b"\0")


def _qcow2() -> bytes:
    """Return the header of an empty version 3 image of 1 GiB."""
    return b"QFI\xfb" + struct.pack(">IQIIQIIQQIIQQQQII", 3, 0, 0, 16, 1 << 30, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 4, 104)


def _iso() -> bytes:
    """Return an ISO 9660 image with its primary volume descriptor."""
    return bytes(16 * 2048) + b"\x01CD001\x01".ljust(2048, b"\0")


FORMATS: Mapping[str, Callable[[], bytes]] = {
    "raw": _raw,
    "raw.xz": lambda: lzma.compress(_raw()),
    "raw.zst": lambda: zstd.compress(_raw()),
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
    return content.ljust(_SECTOR, b"\0") + json.dumps(label).encode()


def read_label(content: bytes, image_format: str = "qcow2") -> dict[str, str]:
    """Return the schematic, version and platform of a fake image in a format, or {} for any other file."""
    header = FORMATS[image_format]().ljust(_SECTOR, b"\0")
    try:
        fields: dict[str, str] = json.loads(content[len(header) :]) if content.startswith(header) else {}
    except ValueError:
        return {}
    return fields


def _is_released(tag: str) -> bool:
    release = _VERSION.match(tag)
    return release is not None and int(release[3]) < _UNRELEASED_PATCH


def served_minor_version(text: str) -> tuple[int, int] | None:
    """Return the minor version of a Talos release that the factory serves, or None for any other text."""
    match = _VERSION.fullmatch(text)
    version = (int(match[1]), int(match[2])) if match else None
    return version if version in SERVED else None


def _default_schematics() -> dict[str, str]:
    text = canonicalize("")
    return {schematic_id(text): text}


@dataclass
class Registry:
    """The registry that machines pull from.

    Official Kubernetes images exist for patch versions below 90. Images other than those and the Talos installers
    exist with any tag.
    """

    schematics: dict[str, str] = field(default_factory=_default_schematics)
    """The canonical YAML of the uploaded schematics, by id."""
    complete: bool = True
    """False in a lab without an Image Factory, where every schematic is assumed to exist."""
    was_uploaded_before: Callable[[str], bool] = lambda _: False
    """Return whether a schematic is assumed to be in the real factory, although the lab does not know its content."""

    def has_schematic(self, schematic: str) -> bool:
        return schematic in self.schematics or self.was_uploaded_before(schematic)

    def pull_error(self, image: str) -> str:
        """Return the error for pulling an image, or "" if it exists."""
        reference = ImageRef.parse(image)
        name, tag = reference.repository, reference.tag
        if not name or not tag:
            return "" if reference.digest else f"{image}: not found"
        if factory := _FACTORY.fullmatch(name):
            return self._missing_installer(image, factory["platform"], factory["schematic"], tag)
        if _OFFICIAL.fullmatch(name):
            version = served_minor_version(tag)
            return "" if version and version <= _LAST_OFFICIAL else f"{image}: not found"
        if _KUBERNETES.fullmatch(name):
            return "" if _is_released(tag) else f"{image}: not found"
        return ""

    def _missing_installer(self, image: str, platform: str | None, schematic: str, tag: str) -> str:
        known = not self.complete or self.has_schematic(schematic)
        exists = (
            known and served_minor_version(tag) and _is_released(tag) and (platform is None or platform in PLATFORMS)
        )
        return "" if exists else f"{image}: not found"
