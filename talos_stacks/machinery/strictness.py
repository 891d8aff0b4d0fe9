"""What one release reads and another refuses, since their readers of YAML differ."""

from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.yaml.load import ScalarNode
from talos_stacks.machinery.yaml.resolve import meaning

LISTS_IN_ARGS: Release = (1, 13, 6)
"""From here on values of extraArgs can be lists."""
NO_NULL_ITEMS: Release = (1, 14, 0)
"""From here on lists and maps of structures hold no null."""
NO_MERGE_KEYS: Release = (1, 14, 0)
"""From here on `<<` brings nothing into a map of text."""
_ADDRESSES_MERGE: Release = (1, 14, 0)
_ZERO_IS_A_DURATION: Release = (1, 13, 0)
_DATES_ARE_NO_TEXT: Release = (1, 14, 0)


def takes_alias_as_text(release: Release) -> bool:
    """Tell whether an alias can stand for an address, an expression and the like."""
    return release[:2] != (1, 13)


def merges(release: Release, kind: str) -> bool:
    """Tell whether a second patch can change a kind of scalar."""
    return kind != "diskcondition" and (release >= _ADDRESSES_MERGE or kind not in ("address", "addressport", "prefix"))


def wanted_by(release: Release, kind: str, node: ScalarNode) -> str:
    """Return what a release wants in the place of a value that others take for a kind of scalar, or nothing."""
    if kind == "duration" and release < _ZERO_IS_A_DURATION and meaning(node)[0] == "int":
        return "a duration such as 0s"
    if kind in ("string", "arg") and release >= _DATES_ARE_NO_TEXT and meaning(node)[0] == "timestamp":
        return "text: put the date into quotes"
    return ""
