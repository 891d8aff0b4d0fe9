"""Fields that are read once: what a change of them does not do to a machine or a cluster that lives."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from talos_stacks.machineconfig.paths import MAIN, Documents, in_fields, placed, written
from talos_stacks.machineconfig.placeholder import holds_placeholder
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration
from talos_stacks.machinery.values import get

_IDENTITY = (
    "machines with the old value and with the new one do not find each other; it must not change in a running cluster"
)
_DOMAIN = (
    "pods that run look for services in the old domain, for which CoreDNS does not answer any more: restart all pods"
    " after the run"
)
_AUTHORITY = "certificates of the old authority are refused at once; it is rotated with"
_DISK = "the machine is installed and stays where it is; this needs a reset"
_NETWORK = "what runs keeps its addresses, so the cluster would be on two networks; this needs a new cluster"
_VOLUME = "the volume is made and stays as it is; this needs a wipe of the volume"
_REGISTERED = "a node registers once, so its taints stay; set them through the Kubernetes API"

ENCRYPTION_KEYS = ("secretboxEncryptionSecret", "aescbcEncryptionSecret")
"""Below cluster. The first one turns encryption at rest on: nothing was encrypted with another."""
_FIELDS: dict[tuple[str, ...], str] = {
    ("cluster", "network", "podSubnets"): _NETWORK,
    ("cluster", "network", "serviceSubnets"): _NETWORK,
    ("cluster", "network", "dnsDomain"): _DOMAIN,
    ("cluster", "clusterName"): "existing kubeconfigs and talosconfigs keep the old name",
    ("cluster", "id"): _IDENTITY,
    ("cluster", "secret"): _IDENTITY,
    ("cluster", "ca"): f"{_AUTHORITY} `talos-stacks rotate-ca kubernetes`",
    ("cluster", "etcd", "ca"): "a member with another authority cannot join the others; this needs a new cluster",
    ("cluster", "aggregatorCA"): "API servers with the old authority refuse the new one until all have changed",
    ("cluster", "serviceAccount"): "tokens signed with the old key are refused, those of running pods too",
    **{("cluster", key): "what etcd holds encrypted with the old key can no longer be read" for key in ENCRYPTION_KEYS},
    ("machine", "type"): "a machine keeps the role it was installed with; reset it first",
    ("machine", "ca"): f"{_AUTHORITY} `talos-stacks rotate-ca talos`",
    ("machine", "install", "disk"): _DISK,
    ("machine", "install", "diskSelector"): _DISK,
    ("machine", "install", "wipe"): _DISK,
    ("machine", "install", "legacyBIOSSupport"): _DISK,
    ("machine", "disks"): "partitions are made once; a disk that already has some is left alone",
    ("machine", "kubelet", "extraConfig", "registerWithTaints"): _REGISTERED,
}
_SYSTEM = "VolumeConfig"
"""Volumes that a machine has whether a document speaks of them or not."""
_CACHE = ("machine", "features", "imageCache", "localEnabled")
"""What a machine has the volume IMAGECACHE with."""
_VOLUMES = (_SYSTEM, "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_PARTITIONS = {"STATE": "state", "EPHEMERAL": "ephemeral"}
"""Volumes that machine.systemDiskEncryption speaks of, by its keys."""
_ENCRYPTED = "a volume is encrypted when it is made, and stays as it is; this needs a wipe: talosctl reset"
_KEYS = "Talos opens the volume with one of the keys that it has, and then takes the others: one of the old must stay"


@dataclass(frozen=True)
class ReadOnce:
    """A field that has changed and is not read again: its path, and what will not happen, or will go wrong."""

    path: str
    consequence: str
    locks_out: bool = False
    """Whether the machine does not mount the volume any more when it has booted."""

    def holds(self, place: str) -> bool:
        """Whether a place is the field or in it."""
        return place == self.path or place.startswith((f"{self.path}.", f"{self.path}["))

    def __str__(self) -> str:
        """One line; it holds no value of the configuration."""
        return f"{self.path} has changed: {self.consequence}"


def changed_bootstrap_fields(old_text: str, new_text: str) -> tuple[ReadOnce, ...]:
    """What differs between two configurations of one machine and is not read again."""
    sides = both(old_text, new_text)
    return read_once(*sides) if sides else ()


def both(old_text: str, new_text: str) -> tuple[Documents, Documents] | None:
    """Read two configurations; None where one is none: others say that better."""
    try:
        old, new = parse_configuration(old_text), parse_configuration(new_text)
    except ConfigError:
        return None
    return _values(old), _values(new)


def read_once(old: Documents, new: Documents) -> tuple[ReadOnce, ...]:
    """The same of two configurations as plain values by the document's title."""
    return (*_fields(old, new), *_volumes(old, new))


def _values(configuration: Configuration) -> Documents:
    return {document.title: document.values for document in configuration.documents}


def _fields(old: Documents, new: Documents) -> Iterator[ReadOnce]:
    left, right = in_fields(old), in_fields(new)
    for path, consequence in _FIELDS.items():
        before = get(left, *path)
        if before != get(right, *path) and (before or path[-1] not in ENCRYPTION_KEYS):
            yield ReadOnce(written(*placed(path, new)), consequence)
    taints = ("machine", "nodeTaints")
    if get(right, "machine", "type") == "worker" and get(left, *taints) != get(right, *taints):
        yield ReadOnce(written(*placed(taints, new)), _REGISTERED)


def _volumes(old: Documents, new: Documents) -> Iterator[ReadOnce]:
    for title in dict.fromkeys((*old, *new)):
        kind, _, name = title.partition("/")
        is_there = kind == _SYSTEM and (name != "IMAGECACHE" or get(in_fields(old), *_CACHE))
        # Another volume that is new is made as it is described, and one that is gone from the file stays.
        if kind in _VOLUMES and (is_there or (title in old and title in new)):
            before, after = old.get(title) or {}, new.get(title) or {}
            for key in ("provisioning", "filesystem"):
                if _fixed(before.get(key)) != _fixed(after.get(key)):
                    yield ReadOnce(f"{title}:{key}", _VOLUME)
            if kind != _SYSTEM or name not in _PARTITIONS:
                yield from _encryption(f"{title}:encryption", name, before.get("encryption"), after.get("encryption"))
    for name in _PARTITIONS:
        (_, before), (place, after) = _of_partition(old, name), _of_partition(new, name)
        yield from _encryption(place or _of_partition(old, name)[0], name, before, after)


def _of_partition(documents: Documents, name: str) -> tuple[str, Any]:
    """The encryption of a system partition, in whichever form it is said, and where; nothing where it is not."""
    title, old = f"{_SYSTEM}/{name}", ("machine", "systemDiskEncryption", _PARTITIONS[name])
    if encryption := (documents.get(title) or {}).get("encryption"):
        return f"{title}:encryption", encryption
    encryption = get(documents.get(MAIN, {}), *old)
    return (".".join(old), encryption) if encryption else ("", None)


def _encryption(place: str, name: str, before: Any, after: Any) -> Iterator[ReadOnce]:
    """What a change of a volume's encryption does not do: the volume is made, but keys can be exchanged."""
    before, after = before or {}, after or {}
    if _apart_from_keys(before) != _apart_from_keys(after):
        label = f" --system-labels-to-wipe {name}" if name in _PARTITIONS else ""
        yield ReadOnce(place, f"{_ENCRYPTED}{label}", locks_out=True)
    elif before.get("keys") != after.get("keys"):
        yield ReadOnce(f"{place}.keys", _KEYS, locks_out=not _one_stays(before["keys"], after["keys"]))


def _one_stays(before: Any, after: Any) -> bool:
    """Whether one of the old keys is among the new; what a placeholder stands for may be the same."""
    return any(key in before or holds_placeholder(str(key)) for key in after)


def _apart_from_keys(encryption: Any) -> dict[str, Any]:
    return {key: value for key, value in encryption.items() if key != "keys"}


def _fixed(part: Any) -> dict[str, Any]:
    """What counts once of a part of a volume: it can grow later, up to its largest size."""
    return {key: value for key, value in (part or {}).items() if key not in ("maxSize", "grow")}
