"""Differences in what Talos releases accept, caused by their different YAML decoders."""

from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.yaml.load import ScalarNode
from talos_stacks.machinery.yaml.resolve import resolve_scalar

ARG_LISTS_SINCE: Release = (1, 13, 6)
"""The first release in which extraArgs values can be lists."""
NULL_ITEMS_REJECTED_SINCE: Release = (1, 14, 0)
"""The first release that rejects null in lists and maps of structs."""
MERGE_KEYS_REJECTED_SINCE: Release = (1, 14, 0)
"""The first release in which ``<<`` does not merge into a map of strings."""
_ADDRESSES_MERGE_SINCE: Release = (1, 14, 0)
_BARE_ZERO_DURATION_SINCE: Release = (1, 13, 0)
_DATES_NEED_QUOTES_SINCE: Release = (1, 14, 0)


def allows_aliased_text(release: Release) -> bool:
    """Return whether a release accepts an alias for a value decoded from text, such as an address or expression."""
    return release[:2] != (1, 13)


def can_merge(release: Release, kind: str) -> bool:
    """Return whether a later patch can change a value of this scalar type."""
    return kind != "diskcondition" and (
        release >= _ADDRESSES_MERGE_SINCE or kind not in ("address", "addressport", "prefix")
    )


def expected_by_release(release: Release, kind: str, node: ScalarNode) -> str:
    """Describe the expected value if this release rejects a scalar that other releases accept. Otherwise return ""."""
    if kind == "duration" and release < _BARE_ZERO_DURATION_SINCE and resolve_scalar(node)[0] == "int":
        return "a duration such as 0s"
    if kind in ("string", "arg") and release >= _DATES_NEED_QUOTES_SINCE and resolve_scalar(node)[0] == "timestamp":
        return "a string: quote the date"
    return ""
