"""Detect findings in a final config that duplicate an earlier finding, which has a better location and hint."""

from talos_stacks.findings import Finding, Location, Path

MANAGED_FIELD, TALOS_REJECTS, CONTRACT_FORMAT = "topology-owned", "talos-refuses", "form-of-contract"
DECODING_CHECKS = frozenset(("key-twice", "patch-word", "unknown-key", "wrong-type"))
"""Checks whose invalid values are dropped from the config, so that the rest of it can be checked."""
_PER_PATCH_CHECKS = frozenset(("document-and-field", "host-name", "kernel-arguments", "vip", "worker-etcd"))
"""Checks that inspect a path in every patch of a node, where Talos validates only the merged result."""


PREFERRED_CHECKS = (MANAGED_FIELD, "list-doubles", "node-mask")
"""Final config checks that take precedence over other findings at the same path."""


def is_duplicate(finding: Finding, other: Finding) -> bool:
    """Return whether ``finding`` duplicates ``other``, or is a consequence of it."""
    if other.check == "node-mask" and other.location.is_in_stack_file:  # Talos also checks a KubeNetworkConfig
        is_same_subnet = finding.location.document == "KubeNetworkConfig" and finding.value == other.value
        return finding.check == TALOS_REJECTS and is_same_subnet
    return _is_duplicate_on_node(finding, other)


def _is_duplicate_on_node(finding: Finding, other: Finding) -> bool:
    here, there = finding.location, other.location
    if here.nodes != there.nodes or finding.check == other.check:
        return False
    if other.check == MANAGED_FIELD and there.path == (
        "machine",
        "type",
    ):  # Talos validated it as the wrong machine type
        return finding.check == TALOS_REJECTS
    if other.check == CONTRACT_FORMAT:  # Talos reports the document and the whole section
        is_same_section = here.document == there.document and _is_within(there, here)
        return finding.check == TALOS_REJECTS and (is_same_section or (there.document,) in finding.also)
    if here.document != there.document:
        return False
    if other.check == "document-twice":  # list entries that are in both documents
        return finding.check == "list-doubles"
    if other.check in DECODING_CHECKS:  # the value there was dropped
        return _is_within(here, there) or (here.file == there.file and _is_within(there, here))
    if not _is_within(here, there):
        return False
    if other.check == MANAGED_FIELD or other.check in _PER_PATCH_CHECKS:
        return finding.check == TALOS_REJECTS
    if finding.value and other.value:
        return finding.value == other.value
    in_a_list = without_indexes(there.path) != there.path
    return not in_a_list and there.file != "" and (here.file, here.line) == (there.file, there.line)


def _is_within(location: Location, other: Location) -> bool:
    """Return whether ``location`` is at or below ``other``, ignoring list indexes."""
    keys = without_indexes(other.path)
    return location.path == other.path if not keys else without_indexes(location.path)[: len(keys)] == keys


def without_indexes(path: Path) -> Path:
    """Return a path without its list indexes."""
    return tuple(part for part in path if isinstance(part, str))
