"""The disks of a machine: their partitions, and the install disk and volumes that a configuration asks for.

Source: Talos v1.13.9 and v1.14.0-rc.1, controllers/block/internal/volumes/volumeconfig.
"""

import json
import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import count, takewhile
from uuid import uuid4

from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.hardware import GIB, MIB, Disk, Hardware
from talos_stacks.simulator.machine.settings import Settings

# The sizes follow from those in the recording worker-volume-failed.
_OVERHEAD = 2 * MIB
_BOOT_PARTITIONS = (("EFI", 2101 * MIB, "vfat"), ("META", MIB, "talosmeta"))
_IMAGE_META, _IMAGE_GAP = 4, 1901 * MIB
"""The number of META in a dual-boot image. With UEFI, STATE takes the start of the deleted BIOS and BOOT partitions."""

PARTITION, DISK, DIRECTORY, EXISTING, EXTERNAL = "partition", "disk", "directory", "existing", "external"
TMPFS = "tmpfs"
_PROMOTABLE = ("ETCD", "CRI", "KUBELET", "LOG")
SYSTEM_VOLUMES = ("META", "STATE", "EPHEMERAL", *_PROMOTABLE)
_KEY_TYPES = ("kms", "nodeID", "static", "tpm")

UNATTENDED = "UnattendedInstallConfig"
_TYPES = {
    "nvme": 'disk.transport == "nvme"',
    "sd": 'disk.transport == "mmc"',
    "hdd": "disk.rotational",
    "ssd": "!disk.rotational",
}


@dataclass
class Partition:
    """A partition of the disk with the path ``disk``. Number 0 is a volume on the whole disk, without a table."""

    disk: str
    number: int
    label: str
    size: int
    filesystem: str = ""
    is_encrypted: bool = False
    uuid: str = field(default_factory=lambda: str(uuid4()), compare=False)
    """The UUID of the partition, or of the format on a whole disk."""
    gap: int = 0
    """The bytes in front of it that no volume uses. The number before its own is missing too."""

    @property
    def path(self) -> str:
        return f"{self.disk}{'p' if self.disk[-1].isdigit() else ''}{self.number}" if self.number else self.disk

    @property
    def format(self) -> str:
        return "luks" if self.is_encrypted else self.filesystem


class Partitions:
    def __init__(self) -> None:
        self._all: list[Partition] = []

    def __iter__(self) -> Iterator[Partition]:
        """Yield the partitions in order of creation."""
        return iter(self._all)

    @property
    def system_disk(self) -> str:
        """The path of the disk that has META (controllers/block/system_disk.go), or an empty string."""
        meta = self.find("META")
        return meta.disk if meta else ""

    def find(self, label: str) -> Partition | None:
        return next((partition for partition in self if partition.label == label), None)

    def on(self, disk: str) -> list[Partition]:
        return [partition for partition in self if partition.disk == disk]

    def format_of(self, disk: str) -> str:
        """Return the format that probing a whole disk finds, or an empty string for a blank disk."""
        return next(("gpt" if partition.number else partition.format for partition in self.on(disk)), "")

    def free_space(self, disk: Disk) -> int:
        """Return the size of the largest partition that can be added to a disk."""
        return max(0, disk.size - _OVERHEAD - sum(partition.size + partition.gap for partition in self.on(disk.name)))

    def offset_of(self, partition: Partition) -> int:
        """Return the byte at which a partition starts, if all are in the order of their creation."""
        earlier = takewhile(lambda other: other is not partition, self.on(partition.disk))
        return MIB + sum(other.size + other.gap for other in earlier) + partition.gap

    def add(self, disk: str, label: str, size: int) -> Partition:
        """Create an empty partition. Without a label, it stands for the whole disk."""
        taken = {partition.number for partition in self.on(disk)}
        taken |= {partition.number - 1 for partition in self.on(disk) if partition.gap}
        number = next(number for number in count(1) if number not in taken) if label else 0
        self._all.append(partition := Partition(disk, number, label, size))
        return partition

    def attach(self, disk: str, partitions: Collection[Partition]) -> None:
        """Add the partitions that a disk has brought from another machine."""
        self._all += [replace(partition, disk=disk) for partition in partitions]

    def make_system_disk(self, disk: str, *, is_image: bool = False) -> None:
        """Replace the contents of a disk with the partitions of the installer, or of a disk image."""
        self.wipe_disks([disk, self.system_disk])
        for label, size, filesystem in _BOOT_PARTITIONS:
            self.add(disk, label, size).filesystem = filesystem
        if is_image:
            self._all[-1] = replace(self._all[-1], number=_IMAGE_META, gap=_IMAGE_GAP)

    def rename_disks(self, paths: Mapping[str, str]) -> None:
        for partition in self:
            partition.disk = paths.get(partition.disk, partition.disk)

    def drop(self, labels: Collection[str]) -> None:
        """Delete partitions, as wiping a volume does (internal/pkg/partition/wipe.go)."""
        self._all = [partition for partition in self if partition.label not in labels]

    def wipe_disks(self, disks: Collection[str]) -> None:
        self._all = [partition for partition in self if partition.disk not in disks]


@dataclass(frozen=True)
class Volume:
    """One volume. ``id`` is also the label of its partition, and ``keys`` has the types of its encryption keys."""

    id: str
    type: str = PARTITION
    selector: str = "system_disk"
    min_size: int = 100 * MIB
    max_size: str = ""
    grow: bool = False
    filesystem: str = "xfs"
    keys: tuple[str, ...] = ()

    @property
    def is_system(self) -> bool:
        """Whether Talos itself needs the volume."""
        return self.id in SYSTEM_VOLUMES

    @property
    def needs_disk(self) -> bool:
        """Whether Talos provisions the volume on a disk."""
        return self.type in (PARTITION, DISK)

    @property
    def limit(self) -> int:
        """The maximum size in bytes, or 0 if that depends on the disk."""
        return 0 if self.max_size.endswith("%") or self.max_size.startswith("-") else absolute_size(self.max_size)

    def size_in(self, available: int) -> int:
        """Return the size of a new partition (``ResolveMaxSize`` in resources/block)."""
        text = self.max_size.removeprefix("-")
        size = int(available * float(text[:-1]) / 100) if text.endswith("%") else absolute_size(text)
        return min(available, (size if text == self.max_size else available - size) or available)


_USER_VOLUMES = {
    "UserVolumeConfig": Volume("u-"),
    "RawVolumeConfig": Volume("r-", filesystem=""),
    "SwapVolumeConfig": Volume("s-", filesystem="swap"),
    "ExistingVolumeConfig": Volume("e-", EXISTING),
    "ExternalVolumeConfig": Volume("x-", EXTERNAL),
}


def volumes(settings: Settings, version: str) -> list[Volume]:
    """Return the volumes in the order in which Talos provisions them (``CompareVolumeConfigs``)."""
    user = (
        _read(document, replace(defaults, id=f"{defaults.id}{document['name']}"))
        for kind, defaults in _USER_VOLUMES.items()
        for document in settings.kind(kind)
    )
    return sorted(
        (*_system_volumes(settings, version), *user),
        key=lambda volume: (not volume.is_system, volume.grow, volume.limit or math.inf, volume.id),
    )


def _system_volumes(settings: Settings, version: str) -> Iterator[Volume]:
    yield Volume("META", EXISTING, filesystem="")
    if not settings.complete:
        yield Volume("STATE", EXISTING)
        return
    documents = {document.get("name"): document for document in settings.kind("VolumeConfig")}
    legacy = section(settings.machine.get("systemDiskEncryption"))
    for volume in (Volume("STATE", max_size="100MiB"), Volume("EPHEMERAL", min_size=2 * GIB, grow=True)):
        yield _read(documents.get(volume.id, {}), replace(volume, keys=_key_types(legacy.get(volume.id.lower()))))
    for label in _PROMOTABLE if releases.minor(version) >= releases.VOLUMES else ("ETCD",):
        document = documents.get(label, {})
        yield _read(document, Volume(label, PARTITION if document.get("provisioning") else DIRECTORY, min_size=2 * GIB))


def _read(document: Document, defaults: Volume) -> Volume:
    provisioning = section(document.get("provisioning"))
    return Volume(
        id=defaults.id,
        type=document.get("volumeType") or defaults.type,
        selector=section(provisioning.get("diskSelector")).get("match") or defaults.selector,
        min_size=absolute_size(provisioning.get("minSize", "")) or defaults.min_size,
        max_size=provisioning.get("maxSize") or defaults.max_size,
        grow=provisioning.get("grow", defaults.grow),
        filesystem=section(document.get("filesystem")).get("type") or defaults.filesystem,
        keys=_key_types(document.get("encryption")) or defaults.keys,
    )


def _key_types(encryption: object) -> tuple[str, ...]:
    keys = section(encryption).get("keys") or ()
    return tuple(name for name in _KEY_TYPES if any(section(key).get(name) is not None for key in keys))


def install_disk(settings: Settings, hardware: Hardware) -> Disk | None:
    """Return the first disk that matches, as Talos does."""
    selector = install_selector(settings)
    return next((disk for disk in hardware.block_devices if disk.matches(selector)), None)


def install_selector(settings: Settings) -> str:
    """Return the install disk of either configuration format as a CEL selector."""
    for document in settings.kind(UNATTENDED):
        return str(section(section(document.get("provisioning")).get("diskSelector")).get("match"))
    install = section(settings.machine.get("install"))
    if has_legacy_selector(settings):
        return selector_expression(section(install["diskSelector"]))
    return path_expression(install["disk"]) if install.get("disk") else "false"


def has_legacy_selector(settings: Settings) -> bool:
    return "diskSelector" in section(settings.machine.get("install")) and not any(settings.kind(UNATTENDED))


def path_expression(path: str) -> str:
    quoted = json.dumps(path)
    return f"{quoted} in disk.symlinks" if path.startswith("/dev/disk/") else f"disk.dev_path == {quoted}"


def selector_expression(selector: Document) -> str:
    """Translate ``machine.install.diskSelector`` like ``DiskMatchExpression`` in Talos v1.13.9."""

    def glob(key: str, field: str) -> str:
        return f"glob({json.dumps(selector[key])}, disk.{field})" if selector.get(key) else ""

    condition = str(selector.get("size", ""))
    size = condition.lstrip("<>= ")
    terms = (
        size and f"disk.size {condition.removesuffix(size).strip() or '=='} {parse_byte_size(size)}u",
        *(glob(key, key) for key in ("uuid", "wwid", "model", "serial", "modalias")),
        'disk.transport != ""',
        _TYPES.get(selector.get("type", "")),
        glob("busPath", "bus_path"),
        "!disk.readonly && !disk.cdrom",
    )
    return " && ".join(filter(None, terms))
