"""Differences in what Talos releases accept, caused by their different YAML decoders."""

from talos_stacks.machinery.releases.talos_features import (
    accepts_bare_zero_duration,
    merges_addresses,
    rejects_unquoted_dates,
)
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.yaml.load import ScalarNode
from talos_stacks.machinery.yaml.resolve import resolve_scalar


def can_merge(release: Release, kind: str) -> bool:
    """Return whether a later patch can change a value of this scalar type."""
    return kind != "diskcondition" and (merges_addresses(release) or kind not in ("address", "addressport", "prefix"))


def expected_by_release(release: Release, kind: str, node: ScalarNode) -> str:
    """Describe the expected value if this release rejects a scalar that other releases accept. Otherwise return ""."""
    if kind == "duration" and not accepts_bare_zero_duration(release) and resolve_scalar(node)[0] == "int":
        return "a duration such as 0s"
    if kind in ("string", "arg") and rejects_unquoted_dates(release) and resolve_scalar(node)[0] == "timestamp":
        return "a string: quote the date"
    return ""
