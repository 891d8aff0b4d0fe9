"""Show a renamed document by the values that differ, instead of removing and adding all of them.

This is only for display. For Talos, and so for every prediction, one document is removed and another is new.
"""

from dataclasses import replace
from itertools import product
from typing import Any

from talos_stacks.machineconfig.diff import Change, compare, in_display_order
from talos_stacks.machineconfig.paths import Documents, leaves

_NAME = ("name",)
_HEADER = {("apiVersion",), ("kind",), _NAME}


def compare_for_display(old: Documents, new: Documents) -> tuple[Change, ...]:
    """Return the changes from ``old`` to ``new``. Only a removed value has the old title of a renamed document."""
    renames = find_renames(old, new)
    titles = {*renames, *renames.values()}
    changes = [change for change in compare(old, new) if change.document not in titles]
    for title, old_title in renames.items():
        for change in _differences(title, old[old_title], new[title]):
            changes.append(replace(change, document=old_title) if change.kind == "removed" else change)
    return in_display_order(changes)


def find_renames(old: Documents, new: Documents) -> dict[str, str]:
    """Return the old title of each new document that has most of its values from a removed one of the same kind."""
    candidates = []
    for old_title, title in product(old.keys() - new.keys(), new.keys() - old.keys()):
        before, after = old[old_title], new[title]
        if not (isinstance(before, dict) and isinstance(after, dict)) or before.get("kind") != after.get("kind"):
            continue  # a document that is redacted as a whole is not a map
        differing = {change.path for change in compare({title: before}, {title: after})} - _HEADER
        equal = {path for path, _ in leaves(after)} - differing - _HEADER
        if len(differing) <= len(equal):
            candidates.append((len(differing), title, old_title))
    renames: dict[str, str] = {}
    for _, title, old_title in sorted(candidates):
        if title not in renames and old_title not in renames.values():
            renames[title] = old_title
    return renames


def _differences(title: str, old: Any, new: Any) -> list[Change]:
    """Omit the name if it only follows another value, as ``eth0.110`` follows a VLAN ID."""
    changes = compare({title: old}, {title: new})
    others = [change for change in changes if change.path != _NAME]
    if any(_explains_name(change, old.get("name"), new.get("name")) for change in others):
        return others
    return list(changes)


def _explains_name(change: Change, old_name: object, new_name: object) -> bool:
    if not all(isinstance(value, str | int) for value in (change.old, change.new, old_name, new_name)):
        return False  # missing or redacted
    parts = (str(change.new) if part == str(change.old) else part for part in str(old_name).split("."))
    return ".".join(parts) == new_name
