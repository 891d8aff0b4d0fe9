"""Validate the LVM and RAID documents."""

import re
from collections.abc import Callable

from talos_stacks.machinery.cel.checker import MEMBER
from talos_stacks.machinery.checks.problems import Problems, Values, check_match
from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.machinery.values import get

_LVM_NAME_LENGTH = 63
_ARRAY_NAME_LENGTH = 32
# For each field, the logical volume types that support it and its minimum value.
_RAID_FIELDS = {"mirrors": (("raid1", "raid10"), 1), "stripes": (("raid0", "raid10"), 2)}


def _check_name(values: Values, max_length: int, problems: Problems) -> None:
    if not re.fullmatch(f"[A-Za-z0-9_-]{{1,{max_length}}}", values.get("name", "")):
        problems.error("name", f"must be 1 to {max_length} letters, digits, hyphens and underscores")


def _check_members(values: Values, problems: Problems) -> None:
    match = get(values, "provisioning", "volumeSelector", "match")
    check_match(match, "provisioning.volumeSelector.match", MEMBER, problems)


def check_volume_group(values: Values, problems: Problems) -> None:
    """Check an LVMVolumeGroupConfig."""
    _check_name(values, _LVM_NAME_LENGTH, problems)
    _check_members(values, problems)


def check_raid_array(values: Values, problems: Problems) -> None:
    """Check a RAIDArrayConfig."""
    _check_name(values, _ARRAY_NAME_LENGTH, problems)
    _check_members(values, problems)


def check_logical_volume(values: Values, problems: Problems) -> None:
    """Check an LVMLogicalVolumeConfig."""
    _check_name(values, _LVM_NAME_LENGTH, problems)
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
    "LVMVolumeGroupConfig": check_volume_group,
    "LVMLogicalVolumeConfig": check_logical_volume,
    "RAIDArrayConfig": check_raid_array,
}
