"""The volumes that a configuration asks for.

Source: Talos v1.13.9 and v1.14.0-rc.1, controllers/block/internal/volumes/volumeconfig.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass, replace

from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.devices import GIB, MIB
from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.settings import Settings

PARTITION, DISK, DIRECTORY, EXISTING, EXTERNAL = "partition", "disk", "directory", "existing", "external"
_PROMOTABLE = ("ETCD", "CRI", "KUBELET", "LOG")
SYSTEM_VOLUMES = ("META", "STATE", "EPHEMERAL", *_PROMOTABLE)
_KEY_TYPES = ("kms", "nodeID", "static", "tpm")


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
