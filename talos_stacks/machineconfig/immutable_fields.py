"""Detect changes to fields that Talos reads only once, and explain their effect on a running node or cluster."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, override

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts.meaning import in_same_format
from talos_stacks.machineconfig.disk_settings import is_selector_repair
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents, as_v1alpha1, locate_field, values_by_title
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, document_keys
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.machinery.values import get
from talos_stacks.topology import Topology

_IDENTITY = "nodes with different values cannot discover each other; it must not change in a running cluster"
_DOMAIN = (
    "running pods keep looking up Services in the old domain, which CoreDNS no longer serves; restart all pods"
    " after the update"
)
_OLD_CA = "certificates from the old CA are rejected immediately; rotate it with"
_DISK = (
    "an installed Talos stays on its disk, even after the default reset; retire the node with"
    " `rollout.reset.systemLabelsToWipe: []`, which erases its whole system disk; then remove that key, boot the"
    " machine from installation media, and add it again"
)
_INSTALLATION = "only an installation reads it, so nothing changes on this node"
_TYPE = (
    "a node keeps the machine type that it was installed with; restore it, retire the node, which erases it, and add it"
    " as a new one"
)
_NETWORK = "existing pods and Services keep their addresses, splitting the cluster's network; this needs a new cluster"
_VOLUME = "the existing volume stays as it is, with its data; the change applies only if the volume is created again"
_FILESYSTEM = "Talos does not format the volume again, and cannot mount it after the next boot unless you wipe it"
_OTHER_PLACE = "the data does not move, so the volume may be an empty one after the next boot"
_LAYOUT = "Talos reads it only at creation, so the layout stays as it is; create another volume and copy the data"
_SMALLER = "Talos never shrinks a logical volume; restore the size, or create another volume and copy the data"
_OTHER_GROUP = "Talos creates an empty volume in the new group, and the data stays in the old one"
_MEMBERS = (
    "Talos adds the disks that match now, but a disk that no longer matches stays in use; do not detach or reuse it"
)

ENCRYPTION_KEYS = ("secretboxEncryptionSecret", "aescbcEncryptionSecret")
"""Keys under ``cluster``. Adding one enables encryption at rest, which is safe if there was none before."""
DNS_DOMAIN = ("cluster", "network", "dnsDomain")
_SECRETS: dict[tuple[str, ...], str] = {
    ("cluster", "id"): _IDENTITY,
    ("cluster", "secret"): _IDENTITY,
    ("cluster", "ca"): f"{_OLD_CA} `talos-stacks rotate-ca kubernetes`",
    ("cluster", "etcd", "ca"): f"{_OLD_CA} `talos-stacks rotate-ca etcd`",
    ("cluster", "aggregatorCA"): "API servers with the old CA reject the new one until all of them have changed",
    ("cluster", "serviceAccount"): "tokens signed with the old key are rejected, including those of running pods",
    **{("cluster", key): "etcd data encrypted with the old key can no longer be read" for key in ENCRYPTION_KEYS},
    ("machine", "ca"): f"{_OLD_CA} `talos-stacks rotate-ca talos`",
}
_FIELDS: dict[tuple[str, ...], str] = {
    ("cluster", "network", "podSubnets"): _NETWORK,
    ("cluster", "network", "serviceSubnets"): _NETWORK,
    DNS_DOMAIN: _DOMAIN,
    ("cluster", "clusterName"): "existing kubeconfigs and talosconfigs keep the old name",
    **_SECRETS,
    ("machine", "type"): _TYPE,
    ("machine", "install", "disk"): _DISK,
    ("machine", "install", "diskSelector"): _DISK,
    ("machine", "install", "wipe"): _INSTALLATION,
    ("machine", "install", "legacyBIOSSupport"): _INSTALLATION,
    ("machine", "disks"): "partitions are created only once, and a disk that already has partitions is not changed",
}
_SYSTEM = "VolumeConfig"
"""The kind for system volumes, which exist whether or not a document configures them."""
_CACHE = ("machine", "features", "imageCache", "localEnabled")
"""The setting that creates the IMAGECACHE volume."""
_VOLUMES = (_SYSTEM, "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_LOGICAL = "LVMLogicalVolumeConfig"
_READ_AT_CREATION: dict[str, dict[Path, tuple[object, str]]] = {
    _SYSTEM: {("filesystem", "xfs"): (None, _VOLUME)},
    "UserVolumeConfig": {
        ("volumeType",): ("partition", _OTHER_PLACE),
        ("filesystem", "type"): ("xfs", _FILESYSTEM),
        ("filesystem", "xfs"): (None, _VOLUME),
    },
    _LOGICAL: {
        ("type",): ("linear", _LAYOUT),
        ("mirrors",): (1, _LAYOUT),
        ("stripes",): (None, _LAYOUT),
        ("provisioning", "volumeGroup"): (None, _OTHER_GROUP),
    },
    "RAIDArrayConfig": {("level",): ("raid1", _LAYOUT), ("metadata",): ("1.0", _LAYOUT)},
}
"""Each key's default, and the consequence of a change. Source: Talos v1.14.0-rc.1, controllers/block and storage."""
MEMBER_SELECTOR = ("provisioning", "volumeSelector", "match")
"""Selects the disks of a volume group or a RAID array. A change adds disks at once, and removes none."""
_DIRECTORIES = ("ETCD", "CRI", "KUBELET", "LOG")
"""The system volumes that are directories, unless they have any ``provisioning``."""
_LUKS_FORMAT = {"cipher": "aes-xts-plain64", "keySize": None, "blockSize": None}
"""The settings that a volume's LUKS header stores, with their defaults. Talos opens a volume without them."""
_DISK_SIZE = re.compile(r"disk\.size *[<>=]+ *\d+u")
_PARTITIONS = {"STATE": "state", "EPHEMERAL": "ephemeral"}
"""The volumes that machine.systemDiskEncryption configures, with their keys in that section."""
_ENCRYPTED = (
    "a volume's encryption is fixed when it is created; this needs a wipe, which loses the volume's data"
    " (docs/how-to/secrets.md#encrypt-disks)"
)
_KEYS = "Talos unlocks the volume with an existing key before it adds new ones, so one of the old keys must stay"
_BREAKING = {_DOMAIN, _FILESYSTEM, _OTHER_PLACE, _OTHER_GROUP}
"""The consequences that are more than a change without effect. Subnets, roles and disk keys have their own rules."""


@dataclass(frozen=True)
class ImmutableChange:
    """A changed field that Talos does not read again, and the consequence of that."""

    location: ConfigPath
    setting: Path
    """The identity of the field under every contract."""
    consequence: str
    locks_out: bool = False
    """Whether the node can no longer unlock the volume after its next boot."""
    old: Any = field(default=None, repr=False, compare=False, kw_only=True)
    """The value before a change that ``breaks`` something. It may be a secret."""
    new: Any = field(default=None, repr=False, compare=False, kw_only=True)

    @property
    def is_secret(self) -> bool:
        """Whether the field is a secret, which cannot be compared with its placeholder."""
        return self.setting in _SECRETS or self.setting[0] == ENCRYPTION_KIND

    @property
    def is_encryption_key(self) -> bool:
        return self.setting[-1] in ENCRYPTION_KEYS or self.setting[0] == ENCRYPTION_KIND

    @property
    def breaks(self) -> bool:
        """Whether the change does damage. Removing an encryption key is a step of turning encryption off."""
        if self.setting[-1] in ENCRYPTION_KEYS:
            return bool(self.new)
        return self.is_secret or self.consequence in _BREAKING

    @property
    def is_of_volume(self) -> bool:
        return self.setting[0] in (*_VOLUMES, *_READ_AT_CREATION)

    @property
    def is_cluster_wide(self) -> bool:
        return self.setting[0] in ("cluster", ENCRYPTION_KIND)

    @override
    def __str__(self) -> str:
        """Return a one-line description that contains no config values."""
        return f"{self.location} has changed: {self.consequence}"


def is_rotated(setting: Path, topology: Topology) -> bool:
    """Return whether a setting is a secret that the stack rotates. The rotation rule reports those."""
    rotations = topology.secrets.rotations
    counts = {
        ("machine", "ca"): rotations.talos,
        ("cluster", "ca"): rotations.kubernetes,
        ("cluster", "etcd", "ca"): rotations.etcd,
        ("cluster", "token"): rotations.token,
    }
    return any(count and is_within(setting, secret) for secret, count in counts.items())


def changed_bootstrap_fields(old_text: str, new_text: str) -> tuple[ImmutableChange, ...]:
    sides = parse_pair(old_text, new_text)
    return immutable_changes(*sides) if sides else ()


@lru_cache(maxsize=8)  # the steps before a node's apply compare the same two configs
def parse_pair(old_text: str, new_text: str) -> tuple[Documents, Documents] | None:
    """Parse two configs. Return None if either is invalid, which other code reports in more detail."""
    try:
        old, new = parse_shared(old_text), parse_shared(new_text)
    except ConfigError:
        return None
    return values_by_title(old), values_by_title(new)


def immutable_changes(old: Documents, new: Documents) -> tuple[ImmutableChange, ...]:
    old, new = in_same_format(old, new)
    return (*_fields(old, new), *_encryption_keys(old, new), *_volumes(old, new))


def _fields(old: Documents, new: Documents) -> Iterator[ImmutableChange]:
    left, right = as_v1alpha1(old), as_v1alpha1(new)
    for path, consequence in _FIELDS.items():
        before, after = get(left, *path), get(right, *path)
        if before != after and (before or path[-1] not in ENCRYPTION_KEYS):
            yield ImmutableChange(location_of_change(path, old, new), path, consequence, old=before, new=after)


def location_of_change(setting: Path, old: Documents, new: Documents) -> ConfigPath:
    """Return where the new config has a field, or where the old one had it if its document is gone."""
    title, path = locate_field(setting, new)
    if title == MAIN and get(new.get(MAIN), *path) is None:
        title, path = locate_field(setting, old)
    return ConfigPath(title, path)


def _encryption_keys(old: Documents, new: Documents) -> Iterator[ImmutableChange]:
    """Report a key that keeps its name but gets another secret. ``_fields`` reports Talos's own key."""
    before = document_keys(old.get(ENCRYPTION_KIND) or {})
    for (resource, name), secret in document_keys(new.get(ENCRYPTION_KIND) or {}).items():
        previous = before.get((resource, name), secret)
        is_changed = previous != secret and not has_placeholder(previous + secret)
        if is_changed and (resource, name) != ("secrets", f"secretbox {SECRETBOX_KEY}"):
            consequence = (
                f"{resource} that were encrypted with {name} can no longer be read; restore its secret, and add the"
                " new one under another name"
            )
            location = ConfigPath(ENCRYPTION_KIND, ("config",))
            yield ImmutableChange(location, (ENCRYPTION_KIND, "config"), consequence, old=previous, new=secret)


def has_volume(title: str, old: Documents, new: Documents) -> bool:
    """Return whether the volume of a document exists before and after a change.

    A new non-system volume is created as described, and one that is removed from the config stays on disk.
    """
    kind, _, name = title.partition("/")
    if kind == _SYSTEM and (name != "IMAGECACHE" or get(as_v1alpha1(old), *_CACHE)):
        return True
    return title in old and title in new


def _volumes(old: Documents, new: Documents) -> Iterator[ImmutableChange]:
    for title in dict.fromkeys((*old, *new)):
        if not has_volume(title, old, new):
            continue
        kind, _, name = title.partition("/")
        before, after = old.get(title) or {}, new.get(title) or {}
        for path, consequence in _layout_changes(title, before, after):
            default, _ = _READ_AT_CREATION.get(kind, {}).get(path, (None, ""))
            was, becomes = (get(document, *path) or default for document in (before, after))
            yield ImmutableChange(ConfigPath(title, path), (kind, *path), consequence, old=was, new=becomes)
        if kind in _VOLUMES and (kind != _SYSTEM or name not in _PARTITIONS):
            location = ConfigPath(title, ("encryption",))
            yield from _encryption_changes(kind, location, before.get("encryption"), after.get("encryption"))
    for name in _PARTITIONS:
        old_location, before = _partition_encryption(old, name)
        new_location, after = _partition_encryption(new, name)
        yield from _encryption_changes(_SYSTEM, new_location if after else old_location, before, after)


def _layout_changes(title: str, before: Any, after: Any) -> Iterator[tuple[Path, str]]:
    """Yield the path and the consequence of each change to the place, size or filesystem of an existing volume."""
    kind, _, name = title.partition("/")
    for path, (default, consequence) in _READ_AT_CREATION.get(kind, {}).items():
        if str(get(before, *path) or default) != str(get(after, *path) or default):
            yield path, consequence
    if not _member_alternatives(before) <= _member_alternatives(after):
        yield MEMBER_SELECTOR, _MEMBERS
    old, new = get(before, "provisioning"), get(after, "provisioning")
    if kind == _LOGICAL and _is_smaller(str(get(new, "maxSize")), str(get(old, "maxSize"))):
        yield ("provisioning", "maxSize"), _SMALLER
    elif kind == _SYSTEM and name in _DIRECTORIES and bool(old) != bool(new):
        yield ("provisioning",), _VOLUME
    elif kind in _VOLUMES and _fixed_settings(old) != _fixed_settings(new) and not _follows_its_disk(old, new):
        # Each boot finds a whole disk by its selector, and a partition by its label.
        is_other_disk = get(after, "volumeType") == "disk" and get(old, "diskSelector") != get(new, "diskSelector")
        yield ("provisioning",), _OTHER_PLACE if is_other_disk else _VOLUME


def _member_alternatives(document: Any) -> set[str]:
    """Without the node's disks, only a selector that keeps all its alternatives is known to drop none."""
    return {term.strip() for term in str(get(document, *MEMBER_SELECTOR)).split("||")}


def _is_smaller(size: str, other: str) -> bool:
    """Compare two sizes or two percentages. Any other pair depends on the disks."""
    if size.endswith("%") != other.endswith("%"):
        return False
    try:
        return parse_byte_size(size.removesuffix("%")) < parse_byte_size(other.removesuffix("%"))
    except ValueError:
        return False


def _partition_encryption(documents: Documents, name: str) -> tuple[ConfigPath, Any]:
    """Return the location and the value of a system partition's encryption, in either format."""
    title, path = f"{_SYSTEM}/{name}", ("machine", "systemDiskEncryption", _PARTITIONS[name])
    if _is_encrypted(encryption := get(documents, title, "encryption")):
        return ConfigPath(title, ("encryption",)), encryption
    return ConfigPath(MAIN, path), get(documents, MAIN, *path)


def _encryption_changes(kind: str, location: ConfigPath, before: Any, after: Any) -> Iterator[ImmutableChange]:
    """Report a change in a volume's encryption, apart from the settings that apply whenever Talos opens it."""
    before, after = before or {}, after or {}
    if _is_encrypted(before) != _is_encrypted(after):
        yield ImmutableChange(location, (kind, "encryption"), _ENCRYPTED, locks_out=True)
        return
    for key, default in _LUKS_FORMAT.items():
        if (before.get(key) or default) != (after.get(key) or default):
            path = ConfigPath(location.title, (*location.keys, key))
            yield ImmutableChange(path, (kind, "encryption", key), _ENCRYPTED)
    if before.get("keys") != after.get("keys"):
        keys = ConfigPath(location.title, (*location.keys, "keys"))
        locks_out = not _keeps_a_key(before.get("keys") or [], after.get("keys") or [])
        yield ImmutableChange(keys, (kind, "encryption", "keys"), _KEYS, locks_out=locks_out)


def _keeps_a_key(before: Any, after: Any) -> bool:
    """Return whether one of the old keys is still present. A secret placeholder may be an old key, so it counts."""
    old_keys = [_unlocking_part(key) for key in before]
    return any(_unlocking_part(key) in old_keys or has_placeholder(str(key)) for key in after)


def _unlocking_part(key: Any) -> dict[str, Any]:
    """Return a key with its defaults, and without the TPM's options, which Talos reads only to enroll the key."""
    return {"slot": 0, "lockToState": False, **(key or {}), "tpm": get(key, "tpm") is not None}


def _is_encrypted(encryption: Any) -> bool:
    return bool(get(encryption, "provider") or get(encryption, "keys"))


def _fixed_settings(part: Any) -> dict[str, Any]:
    """Return the volume settings that are read once. The size limits are not, because a volume can grow."""
    return {key: value for key, value in (part or {}).items() if key not in ("maxSize", "grow")}


def _follows_its_disk(before: Any, after: Any) -> bool:
    """Return whether two ``provisioning`` sections of a volume that fills its disk describe the same disk.

    The disk's size may differ. Talos finds an existing volume by its partition label, so it needs neither size again.
    """

    def other_settings(part: Any) -> dict[str, Any]:
        return {key: value for key, value in _fixed_settings(part).items() if key not in ("diskSelector", "minSize")}

    if not (get(before, "grow") and get(after, "grow")) or other_settings(before) != other_settings(after):
        return False
    old = str(get(before, "diskSelector", "match"))
    new = str(get(after, "diskSelector", "match"))
    return _DISK_SIZE.sub("", old) == _DISK_SIZE.sub("", new) or is_selector_repair(old, new)
