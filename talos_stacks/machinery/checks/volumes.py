"""Validate the volume, LVM and RAID documents, and their disk selectors."""

import re
from collections.abc import Callable
from math import ceil

from talos_stacks.machinery.cel.checker import DISK, MEMBER, VOLUME, VOLUME_ON_DISK
from talos_stacks.machinery.checks.machine import check_keys
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_at_least,
    check_ids,
    check_match,
    check_not_negative,
    require_fields,
    size_of,
)
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.machinery.releases.talos_features import (
    grows_volumes_live,
    has_movable_volumes,
    has_system_disk_in_volume_selectors,
    has_tmpfs_volumes,
)
from talos_stacks.machinery.values import get

_LABEL_LENGTH = 36
_PREFIX_LENGTH = 2
_SYSTEM_VOLUMES = ("STATE", "EPHEMERAL", "IMAGECACHE")
# Directories in EPHEMERAL that can have their own partitions from Talos 1.14. That release also validates mounts.
_MOVABLE_VOLUMES = ("ETCD", "CRI", "KUBELET", "LOG")
_FILESYSTEMS = ("none", "xfs", "ext4", "btrfs")
_SCRUB_MINIMUM = 10
_MOUNTABLE_KINDS = ("UserVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig", "InlineDataVolumeConfig")
_KIB, _MIB = 2**10, 2**20
_NFS_CONNECTIONS = 16

# The limits of an inline data volume. Each file takes whole blocks.
_INLINE_ENTRIES = 256
_INLINE_BLOCK = 4 * _KIB
_INLINE_PATH_LENGTH = 1024
_INLINE_NAME_LENGTH = 255

_LVM_NAME_LENGTH = 63
_ARRAY_NAME_LENGTH = 32
# For each field, the logical volume types that support it and its minimum value.
_RAID_FIELDS = {"mirrors": (("raid1", "raid10"), 1), "stripes": (("raid0", "raid10"), 2)}


def _check_name(values: Values, problems: Problems, limited: bool = True) -> None:
    name = values.get("name", "")
    if not name:
        problems.error("name", "is missing")
    if limited and len(name) > _LABEL_LENGTH - _PREFIX_LENGTH:
        problems.error("name", f"must have at most {_LABEL_LENGTH - _PREFIX_LENGTH} characters")
    if not re.fullmatch("[A-Za-z0-9-]*", name):
        problems.error("name", "may contain only letters, digits and hyphens")


def absolute_size(text: str) -> int:
    """Return the absolute value of a size in bytes, or 0 for an empty string."""
    return parse_byte_size(text.removeprefix("-")) if text else 0


def mountable_volumes(configuration: Configuration) -> dict[str, Document]:
    """Return the volumes that another document can name, by their names."""
    return {document.name: document for document in configuration.documents if document.kind in _MOUNTABLE_KINDS}


def is_read_only(volume: Document) -> bool:
    return volume.kind == "InlineDataVolumeConfig" or bool(get(volume.values, "mount", "readOnly"))


def _check_provisioning(values: Values, problems: Problems, required: bool = True, sizes: bool = True) -> None:
    spec = values.get("provisioning") or {}
    match = get(spec, "diskSelector", "match")
    if match or required:
        check_match(match, "provisioning.diskSelector.match", DISK, problems)
    low, high = spec.get("minSize", ""), spec.get("maxSize", "")
    if not sizes:
        if not grows_volumes_live(problems.release) and (low or high or "grow" in spec):
            problems.error("provisioning:", "minSize, maxSize and grow do not apply to a whole disk")
        elif low or high:
            problems.error("provisioning:", "minSize and maxSize do not apply to a whole disk")
        return
    if low and high and "%" not in high and not high.startswith("-"):
        if absolute_size(low) > absolute_size(high):
            problems.error("provisioning.minSize", "is greater than maxSize")
    elif required and not low and not high:
        problems.error("provisioning.minSize", "or maxSize is missing; set at least one of them")
    if low.startswith("-"):
        problems.error("provisioning.minSize", "must not be negative")


def _is_encrypted(spec: Values) -> bool:
    return bool(spec.get("provider", "none") != "none" or spec.get("keys"))


def _check_encryption(values: Values, problems: Problems) -> None:
    spec = values.get("encryption") or {}
    if not _is_encrypted(spec):
        return
    if spec.get("provider") != "luks2":
        problems.error("encryption.provider", "must be luks2")
    check_keys(spec.get("keys", []), problems.nested("encryption"))
    for key in spec.get("keys", ()):
        options = (key.get("tpm") or {}).get("options") or {}
        for pcr in options.get("pcrs", ()):
            if not 0 <= pcr <= 23:
                problems.error("encryption:", f"the TPM has no PCR {pcr}")


def _check_filesystem(values: Values, problems: Problems) -> None:
    spec = values.get("filesystem") or {}
    kind = spec.get("type", "none")
    if kind not in _FILESYSTEMS:
        problems.error("filesystem.type", f"{kind} is not supported")
    elif kind not in ("none", "xfs"):
        for key in ("projectQuotaSupport", "xfs"):
            if spec.get(key) not in (None, False):
                problems.error(f"filesystem.{key}", "is valid only for xfs")


def _check_trim(values: Values, problems: Problems) -> None:
    """Check a FilesystemTrimConfig, or the trim section of a volume."""
    check_not_negative(values, problems, "interval", "chunkDelay", "chunkSize", "minLength")
    if 0 < absolute_size(values.get("chunkSize", "")) < _MIB:
        problems.error("chunkSize", "must be at least 1MiB")
    if absolute_size(values.get("minLength", "")) > 128 * _MIB:
        problems.error("minLength", "must be at most 128MiB")


def _check_scrub(values: Values, problems: Problems) -> None:
    """Check a FilesystemScrubConfig, or the scrub section of a volume."""
    check_at_least(values, problems, "interval", _SCRUB_MINIMUM)


def _check_trim_and_scrub(values: Values, problems: Problems) -> None:
    _check_trim(values.get("trim") or {}, problems.nested("trim"))
    _check_scrub(values.get("scrub") or {}, problems.nested("scrub"))


def _check_user_volume(values: Values, problems: Problems) -> None:
    _check_name(values, problems)
    kind = values.get("volumeType", "partition")
    if kind == "directory":
        _check_directory(values, problems)
    elif kind in ("disk", "partition"):
        _check_provisioning(values, problems, sizes=kind == "partition")
        _check_filesystem(values, problems)
        _check_encryption(values, problems)
    elif kind == "tmpfs" and has_tmpfs_volumes(problems.release):
        _check_tmpfs(values, problems)
    else:
        problems.error("volumeType", f"{kind} is not supported")
    check_ids(values.get("mount") or {}, problems.nested("mount"), "owner", "group")
    if (get(values, "mount", "mode") or 0) > 0o7777:
        problems.error("mount.mode", "must be at most 0o7777")
    _check_trim_and_scrub(values, problems)


def _check_tmpfs(values: Values, problems: Problems) -> None:
    spec = values.get("provisioning") or {}
    size = spec.get("maxSize", "")
    if not size or size.startswith("-"):
        problems.error("provisioning.maxSize", "is required for a tmpfs, and must not be negative")
    elif size.endswith("%") and int(float(size[:-1])) > 50:
        problems.warn("provisioning.maxSize", "is more than half of the memory, which the OOM killer cannot free")
    parts = [f"provisioning.{key}" for key in spec if key != "maxSize"]
    parts += [part for part in ("filesystem", "trim", "scrub") if part in values]
    if _is_encrypted(values.get("encryption") or {}):
        parts.append("encryption")
    for part in parts:
        problems.error(part, "does not apply to a tmpfs")


def _check_directory(values: Values, problems: Problems) -> None:
    mount = values.get("mount") or {}
    sections = {
        "provisioning": values.get("provisioning"),
        "encryption": _is_encrypted(values.get("encryption") or {}),
        "filesystem": values.get("filesystem"),
        "mount": "disableAccessTime" in mount if has_movable_volumes(problems.release) else mount,
    }
    for part, is_set in sections.items():
        if is_set:
            problems.error(part, "does not apply to a directory")


def _check_raw_volume(values: Values, problems: Problems) -> None:
    """Check a RawVolumeConfig or a SwapVolumeConfig."""
    _check_name(values, problems)
    _check_provisioning(values, problems)
    _check_encryption(values, problems)


def _check_system_volume(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    valid = _SYSTEM_VOLUMES + (_MOVABLE_VOLUMES if has_movable_volumes(problems.release) else ())
    if name not in valid:
        problems.error("name", f"must be one of {', '.join(valid)}")
        return
    if name == "STATE":
        if values.get("provisioning"):
            problems.error("provisioning", "cannot be set for STATE")
        if any(key.get("lockToState") for key in (values.get("encryption") or {}).get("keys", ())):
            problems.error("encryption:", "STATE cannot lock a key to itself")
    if has_movable_volumes(problems.release) and values.get("mount"):
        if name in ("STATE", "IMAGECACHE"):
            problems.error("mount", f"cannot be set for {name}")
        elif name in _MOVABLE_VOLUMES and not values.get("provisioning"):
            problems.error("mount", f"requires provisioning: {name} is a directory without it")
    if name == "IMAGECACHE" and values.get("filesystem"):
        problems.error("filesystem", "cannot be set for IMAGECACHE")
    _check_provisioning(values, problems, required=False)
    _check_encryption(values, problems)
    _check_trim_and_scrub(values, problems)


def _check_existing_volume(values: Values, problems: Problems) -> None:
    _check_name(values, problems, limited=False)
    match = get(values, "discovery", "volumeSelector", "match")
    context = VOLUME_ON_DISK if has_system_disk_in_volume_selectors(problems.release) else VOLUME
    check_match(match, "discovery.volumeSelector.match", context, problems)
    _check_trim_and_scrub(values, problems)


def _check_external_volume(values: Values, problems: Problems) -> None:
    _check_name(values, problems)
    kind = values.get("filesystemType", "none")
    mount = values.get("mount") or {}
    if kind == "virtiofs":
        require_fields("mount.virtiofs.tag")(values, problems)
    elif kind == "nfs":
        _check_nfs(mount.get("nfs") or {}, problems.nested("mount.nfs"))
    else:
        problems.error("filesystemType", f"{kind} is not supported")
    if "virtiofs" in mount and "nfs" in mount:
        problems.error("mount", "has both virtiofs and nfs; keep the one that filesystemType names")


def _check_nfs(spec: Values, problems: Problems) -> None:
    require_fields("server")(spec, problems)
    if not spec.get("path", "").startswith("/"):
        problems.error("path", "must be an absolute path")
    is_udp = spec.get("transport", "").startswith("udp")
    if spec.get("version", "3") != "3":
        for key in (key for key in ("mountPort", "mountTransport", "locking") if key in spec):
            problems.error(key, "applies only to version 3")
        if is_udp:
            problems.error("transport", "must be tcp or tcp6 from version 4")
    if len({spec[key].endswith("6") for key in ("transport", "mountTransport") if key in spec}) > 1:
        problems.error("mountTransport", "must have the IP family of transport")
    for key in ("readSize", "writeSize"):
        if spec.get(key, 0) % _KIB or spec.get(key, 0) > _MIB:
            problems.error(key, f"must be a multiple of {_KIB}, and at most {_MIB}")
    if spec.get("connections", 0) > _NFS_CONNECTIONS or ("connections" in spec and is_udp):
        problems.error("connections", f"must be from 1 to {_NFS_CONNECTIONS}, and requires TCP")


def _check_inline_data(values: Values, problems: Problems) -> None:
    """Check an InlineDataVolumeConfig. Talos counts the paths of a secret volume as secret, so none is quoted."""
    _check_name(values, problems)
    files = values.get("files") or {}
    folders = {path[:index] for path in files for index, character in enumerate(path) if character == "/"}
    if not 0 < len(files) <= _INLINE_ENTRIES or len(folders) > _INLINE_ENTRIES:
        problems.error("files", f"must have 1 to {_INLINE_ENTRIES} files, in at most {_INLINE_ENTRIES} folders")
    if sum(ceil(size_of(file.get("contents", "")) / _INLINE_BLOCK) for file in files.values()) * _INLINE_BLOCK > _MIB:
        problems.error("files", "exceed 1MiB, with each file rounded up to 4KiB")
    if not all(map(_is_inline_path, files)):
        problems.error("files", "must have clean relative paths, in which no name starts with two dots")
    if not folders.isdisjoint(files):
        problems.error("files", "has a path that is both a file and a folder")
    if any(file.get("mode", 0) > 0o777 for file in files.values()):
        problems.error("files", "has a mode greater than 0o777")


def _is_inline_path(path: str) -> bool:
    return size_of(path) <= _INLINE_PATH_LENGTH and all(
        0 < size_of(name) <= _INLINE_NAME_LENGTH and name != "." and not name.startswith("..") and "\0" not in name
        for name in path.split("/")
    )


def _check_smart(values: Values, problems: Problems) -> None:
    check_not_negative(values, problems, "interval")


def _check_zswap(values: Values, problems: Problems) -> None:
    if not 0 <= values.get("maxPoolPercent", 0) <= 100:
        problems.error("maxPoolPercent", "must be from 0 to 100")


def _check_lvm_name(values: Values, max_length: int, problems: Problems) -> None:
    if not re.fullmatch(f"[A-Za-z0-9_-]{{1,{max_length}}}", values.get("name", "")):
        problems.error("name", f"must be 1 to {max_length} letters, digits, hyphens and underscores")


def _check_members(values: Values, problems: Problems) -> None:
    match = get(values, "provisioning", "volumeSelector", "match")
    check_match(match, "provisioning.volumeSelector.match", MEMBER, problems)


def _check_volume_group(values: Values, problems: Problems) -> None:
    _check_lvm_name(values, _LVM_NAME_LENGTH, problems)
    _check_members(values, problems)


def _check_raid_array(values: Values, problems: Problems) -> None:
    _check_lvm_name(values, _ARRAY_NAME_LENGTH, problems)
    _check_members(values, problems)


def _check_logical_volume(values: Values, problems: Problems) -> None:
    _check_lvm_name(values, _LVM_NAME_LENGTH, problems)
    kind = values.get("type", "linear")
    for key, (kinds, minimum) in _RAID_FIELDS.items():
        if key in values and kind not in kinds:
            problems.error(key, f"is valid only for {' and '.join(kinds)}")
        elif values.get(key, minimum) < minimum:
            problems.error(key, f"must be at least {minimum}")
    spec = values.get("provisioning") or {}
    for key in ("volumeGroup", "maxSize"):
        if not spec.get(key):
            problems.error(f"provisioning.{key}", "is missing")
    low, high = spec.get("minSize", ""), spec.get("maxSize", "")
    if high.startswith("-"):
        problems.error("provisioning.maxSize", "must not be negative")
    elif high and "%" not in high and absolute_size(low) > absolute_size(high):
        problems.error("provisioning.minSize", "is greater than maxSize")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "VolumeConfig": _check_system_volume,
    "UserVolumeConfig": _check_user_volume,
    "RawVolumeConfig": _check_raw_volume,
    "SwapVolumeConfig": _check_raw_volume,
    "ExistingVolumeConfig": _check_existing_volume,
    "ExternalVolumeConfig": _check_external_volume,
    "InlineDataVolumeConfig": _check_inline_data,
    "DiskSMARTConfig": _check_smart,
    "ZswapConfig": _check_zswap,
    "FilesystemTrimConfig": _check_trim,
    "FilesystemScrubConfig": _check_scrub,
    "LVMVolumeGroupConfig": _check_volume_group,
    "LVMLogicalVolumeConfig": _check_logical_volume,
    "RAIDArrayConfig": _check_raid_array,
}
