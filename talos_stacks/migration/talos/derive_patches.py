"""Derive the patches that turn one machine config into another, and find the part that several nodes share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import is_machine_secret

DELETE = {"$patch": "delete"}
_IDENTITY_KEYS = ("apiVersion", "kind", "name")
DISKS = frozenset({("machine", "install", "disk"), ("machine", "install", "diskSelector")})
"""The install disk fields. The stack file sets them, so they are never patched."""
_REPLACED_MAPS = frozenset({("cluster", "apiServer", "auditPolicy")})
"""Maps that a patch replaces rather than merges."""
_LABELS = ("nodeLabels", "nodeAnnotations")
"""Maps in which an empty string is a value."""


@dataclass(frozen=True)
class Difference:
    """Two patches, keyed by document. One patch cannot both delete a value and set it again."""

    removed: Documents = field(default_factory=dict, repr=False)
    added: Documents = field(default_factory=dict, repr=False)


def difference(old: Documents, new: Documents) -> Difference:
    """Return the patches that turn ``old`` into ``new``, ignoring machine secrets."""
    removed, added = _diff_maps(old.get(MAIN) or {}, new.get(MAIN) or {}, ())
    removals: dict[str, Any] = {MAIN: removed} if removed else {}
    additions: dict[str, Any] = {MAIN: added} if added else {}
    for title in [*old, *(name for name in new if name not in old)]:
        if title == MAIN or old.get(title) == new.get(title):
            continue
        if title in old:
            removals[title] = {key: old[title][key] for key in _IDENTITY_KEYS if key in old[title]} | DELETE
        if title in new:
            additions[title] = new[title]
    return Difference(removals, additions)


def shared(differences: Sequence[Difference]) -> Difference:
    """Return the part that all differences have in common."""
    return Difference(*(_common([getattr(item, side) for item in differences]) for side in ("removed", "added")))


def _diff_maps(old: Mapping[str, Any], new: Mapping[str, Any], path: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    removed: dict[str, Any] = {}
    added: dict[str, Any] = {}
    for key in [*old, *(name for name in new if name not in old)]:
        key_path = (*path, key)
        removals: Any
        additions: Any
        before, after = old.get(key, MISSING), new.get(key, MISSING)
        if before == after or is_machine_secret(key_path) or key_path in DISKS:
            continue
        if isinstance(before, dict) and isinstance(after, dict) and key_path not in _REPLACED_MAPS:
            removals, additions = _diff_maps(before, after, key_path)
        elif _is_empty(after, key_path):  # a patch cannot set an empty value
            removals, additions = {} if _is_empty(before, key_path) else DELETE, {}
        elif _is_empty(before, key_path) or not isinstance(after, dict | list):
            removals, additions = {}, after
        elif isinstance(before, list) and isinstance(after, list) and _is_appended(before, after):
            removals, additions = {}, after[len(before) :]
        else:
            removals, additions = DELETE, after
        if removals:
            removed[key] = removals
        if not _is_empty(additions, key_path):
            added[key] = additions
    return removed, added


def _is_empty(value: Any, key_path: Path) -> bool:
    if value == "" and key_path[-2] in _LABELS:
        return False
    return value is MISSING or (not value and value is not False)


def _is_appended(old: list[Any], new: list[Any]) -> bool:
    """Return whether a patch only needs to append. This is limited to strings, because named entries are merged."""
    return new[: len(old)] == old and all(isinstance(item, str) for item in new)


def _common(trees: Sequence[Mapping[str, Any]], parent: Path = ()) -> dict[str, Any]:
    """Return what is equal in all trees. Documents with a kind are compared as a whole."""
    common: dict[str, Any] = {}
    first, *others = trees
    for key, value in first.items():
        values, key_path = [other.get(key, MISSING) for other in others], (*parent, key)
        if all(other == value for other in values):
            common[key] = value
        elif key_path[0] != MAIN or key_path[1:] in _REPLACED_MAPS:
            continue
        elif all(isinstance(other, dict) and other != DELETE for other in (value, *values)):
            common[key] = _common([value, *values], key_path)
    return {key: value for key, value in common.items() if value != {}}
