"""Checks of the documents about LVM and RAID."""

import re
from collections.abc import Callable

from talos_stacks.machinery.cel.checker import MEMBER
from talos_stacks.machinery.checks.problems import Problems, Values, check_match
from talos_stacks.machinery.checks.volumes import size_of
from talos_stacks.machinery.values import get

_LVM_NAME_LENGTH = 63
_ARRAY_NAME_LENGTH = 32
# What each type of logical volume can say, and the least of it.
_PARTS = {"mirrors": (("raid1", "raid10"), 1), "stripes": (("raid0", "raid10"), 2)}


def _name(values: Values, most: int, problems: Problems) -> None:
    if not re.fullmatch(f"[A-Za-z0-9_-]{{1,{most}}}", values.get("name", "")):
        problems.error("name", f"must be 1 to {most} letters, digits, hyphens and underscores")


def _members(values: Values, problems: Problems) -> None:
    match = get(values, "provisioning", "volumeSelector", "match")
    check_match(match, "provisioning.volumeSelector.match", MEMBER, problems)


def volume_group(values: Values, problems: Problems) -> None:
    """Check an LVMVolumeGroupConfig."""
    _name(values, _LVM_NAME_LENGTH, problems)
    _members(values, problems)


def array(values: Values, problems: Problems) -> None:
    """Check a RAIDArrayConfig."""
    _name(values, _ARRAY_NAME_LENGTH, problems)
    _members(values, problems)


def logical_volume(values: Values, problems: Problems) -> None:
    """Check an LVMLogicalVolumeConfig."""
    _name(values, _LVM_NAME_LENGTH, problems)
    kind = values.get("type", "linear")
    for key, (kinds, least) in _PARTS.items():
        if key in values and kind not in kinds:
            problems.error(key, f"is for {' and '.join(kinds)} only")
        elif values.get(key, least) < least:
            problems.error(key, f"must be at least {least}")
    spec = values.get("provisioning") or {}
    for key in ("volumeGroup", "maxSize"):
        if not spec.get(key):
            problems.error(f"provisioning.{key}", "is missing")
    low, high = spec.get("minSize", ""), spec.get("maxSize", "")
    if high.startswith("-"):
        problems.error("provisioning.maxSize", "must not be negative")
    elif high and "%" not in high and size_of(low) > size_of(high):
        problems.error("provisioning.minSize", "is greater than maxSize")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "LVMVolumeGroupConfig": volume_group,
    "LVMLogicalVolumeConfig": logical_volume,
    "RAIDArrayConfig": array,
}
