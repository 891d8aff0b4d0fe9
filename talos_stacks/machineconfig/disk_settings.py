"""Read the install disk and the volumes of a machine config, in either format."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.machinery import Configuration
from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.machinery.values import get

DISK_TYPE_CEL = {
    "hdd": "disk.rotational",
    "ssd": "!disk.rotational",
    "nvme": 'disk.transport == "nvme"',
    "sd": 'disk.transport == "mmc"',
}
REAL_DISK_CEL = 'disk.transport != ""'
"""The condition with which Talos keeps loop devices out of an install disk selector."""
EPHEMERAL_LIMIT_HINT = (
    "set provisioning.maxSize in a VolumeConfig for EPHEMERAL (Talos never shrinks it, so an installed node then needs"
    " `talos-stacks replace NODE`, which erases /var)"
)
"""How to make room for a volume on the system disk."""
_PREFIXES = {
    "VolumeConfig": "",
    "UserVolumeConfig": "u-",
    "RawVolumeConfig": "r-",
    "SwapVolumeConfig": "s-",
    "ExistingVolumeConfig": "e-",
}
_CSI_WWID = f"naa.{b'PVC-ID'.hex()}"
"""How the WWID of each disk of sergelogvinov/proxmox-csi-plugin starts."""
_SLOT = re.compile(r':0:0:(\d+)"')
_BY_SERIAL = re.compile(r'disk\.serial == "[^"]+" && !system_disk')
_KEY_TYPES = ("kms", "nodeID", "static", "tpm")
_SECURE_BOOT_PCR = 7
_MIN_EPHEMERAL, _MIN_OTHER = 2 << 30, 100 << 20  # Talos's defaults, in bytes


@dataclass(frozen=True)
class InstallDisk:
    """The selector of the install disk, as the config writes it and as a CEL expression."""

    text: str
    expression: str


@dataclass(frozen=True)
class VolumeSettings:
    """What a config asks of one volume."""

    id: str
    """The ID of its VolumeStatus, which is also the label of its partition."""
    is_system: bool
    selector: str
    """The CEL expression for its disk. It is empty if Talos provisions nothing."""
    min_size: int
    max_size: int
    """The most bytes that it takes, or 0 for all free space. A limit that depends on the disk counts as the minimum."""
    grows: bool
    is_partition: bool
    filesystem: str
    key_types: tuple[str, ...]
    """The types of its encryption keys, in alphabetical order. There are none if it is not encrypted."""
    size_limit: str = field(default="", repr=False)
    """``maxSize`` as the config writes it."""
    is_sealed_to_secure_boot: bool = field(default=False, repr=False)
    """Whether one of its keys is a TPM key that works only in the Secure Boot state in which it was sealed."""

    @property
    def is_on_system_disk(self) -> bool:
        return re.search(r"(?<!!)system_disk", self.selector) is not None

    def grown_size(self, available: int) -> int:
        """Return the bytes that a boot gives an existing partition at least, or 0 if it never grows."""
        if not (self.grows and self.is_partition):
            return 0
        amount = self.size_limit.removeprefix("-")
        limit = int(available * float(amount[:-1]) / 100) if amount.endswith("%") else absolute_size(amount)
        if amount != self.size_limit:  # Talos leaves that much free in a new volume, but grows one only to that size.
            return min(limit, available - limit)
        return min(limit or available, available)


def cel_comparison(key: str, value: str) -> str:
    """Compare a disk attribute as Talos does for machine.install.diskSelector, where only ``*`` is a wildcard."""
    return f"glob({json.dumps(value)}, disk.{key})" if "*" in value else f"disk.{key} == {json.dumps(value)}"


def install_expression(selector: Mapping[str, str]) -> str:
    """Return machine.install.diskSelector as a CEL expression. Raises ValueError for an invalid size."""
    return " && ".join([*(_install_term(key, value) for key, value in selector.items() if value), REAL_DISK_CEL])


def slot_expression(slot: int) -> str:
    """Return the CEL selector for a slot of a VM's virtio SCSI controller. The bus path ends with the slot, as the LUN.

    Other transports have the same LUNs: an iSCSI disk of Longhorn has LUN 1. Proxmox's CSI driver takes the first free
    slot, which may be that of a volume whose disk was just detached.
    """
    return (
        f'disk.transport == "virtio" && glob("*:0:0:{slot}", disk.bus_path)'
        f' && !glob("{_CSI_WWID}*", disk.wwid) && !system_disk'
    )


def selected_slot(selector: object) -> int | None:
    """Return the slot of a selector from ``slot_expression``, or None for any other selector."""
    slot = _SLOT.search(str(selector))
    return int(slot[1]) if slot and selector == slot_expression(int(slot[1])) else None


def ephemeral_selector(config: Configuration) -> str:
    """Return the selector for the disk of EPHEMERAL, which is ``system_disk`` by default."""
    return next(volume.selector for volume in volume_settings(config) if volume.id == "EPHEMERAL")


def is_selector_repair(old: object, new: object) -> bool:
    """Return whether a volume goes from the serial number that releases before 0.5.0 selected it by to its slot.

    Talos never matched that number. It now creates the missing volume, and finds an existing one by its label.
    """
    return bool(selected_slot(new) and _BY_SERIAL.fullmatch(str(old)))


def install_disk(config: Configuration) -> InstallDisk | None:
    """Return the disk that the config installs to. A diskSelector takes precedence over a path."""
    for document in config.of_kind("UnattendedInstallConfig"):
        expression = get(document.values, "provisioning", "diskSelector", "match")
        return InstallDisk(expression, expression) if expression else None
    if selector := config.find("machine", "install", "diskSelector"):
        return InstallDisk(json.dumps(selector), install_expression(selector))
    if path := config.find("machine", "install", "disk"):
        return InstallDisk(path, f"disk.dev_path == {json.dumps(path)} || {json.dumps(path)} in disk.symlinks")
    return None


def volume_settings(config: Configuration) -> Iterator[VolumeSettings]:
    """Yield STATE, EPHEMERAL and every other volume that a document declares."""
    declared = {
        _PREFIXES[document.kind] + document.name: document.values
        for document in config.documents
        if document.kind in _PREFIXES
    }
    for name, values in {"STATE": {}, "EPHEMERAL": {}, **declared}.items():
        encryption = values.get("encryption") or config.find("machine", "systemDiskEncryption", name.lower())
        yield _volume(name, values, get(encryption, "keys") or [])


def _volume(name: str, values: Mapping[str, Any], keys: list[Mapping[str, Any]]) -> VolumeSettings:
    provisioning, is_ephemeral = values.get("provisioning") or {}, name == "EPHEMERAL"
    min_size = absolute_size(provisioning.get("minSize", "")) or (_MIN_EPHEMERAL if is_ephemeral else _MIN_OTHER)
    limit = provisioning.get("maxSize") or ""
    return VolumeSettings(
        name,
        is_system="-" not in name,
        selector=get(provisioning, "diskSelector", "match") or ("system_disk" if is_ephemeral else ""),
        min_size=min_size,
        max_size=min_size if limit.startswith("-") or limit.endswith("%") else absolute_size(limit),
        grows=bool(provisioning.get("grow", is_ephemeral)),
        is_partition=values.get("volumeType") != "disk",
        filesystem=get(values, "filesystem", "type") or "",
        key_types=tuple(kind for kind in _KEY_TYPES if any(key and key.get(kind) is not None for key in keys)),
        size_limit=limit,
        is_sealed_to_secure_boot=any(map(_is_sealed_to_secure_boot, keys)),
    )


def _is_sealed_to_secure_boot(key: Mapping[str, Any]) -> bool:
    options = get(key, "tpm", "options")
    return get(key, "tpm") is not None and (options is None or _SECURE_BOOT_PCR in (options.get("pcrs") or ()))


def _install_term(key: str, value: str) -> str:
    if key == "size":
        operator, size = re.findall(r"^([<>=]*)(.*)", value)[0]
        return f"disk.size {operator or '=='} {parse_byte_size(size.strip())}u"
    if key == "type":
        return DISK_TYPE_CEL.get(value, "false")
    return cel_comparison("bus_path" if key == "busPath" else key, value)
