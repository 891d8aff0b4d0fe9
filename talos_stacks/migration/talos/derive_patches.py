"""What has to be patched so that one configuration becomes another, and what of that several machines share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import is_machines

DELETE = {"$patch": "delete"}
_NAMES = ("apiVersion", "kind", "name")
DISKS = frozenset({("machine", "install", "disk"), ("machine", "install", "diskSelector")})
"""Where Talos goes when it is installed anew: the stack file names the disk, and no patch."""
_WHOLE = frozenset({("cluster", "apiServer", "auditPolicy")})
"""Maps that a patch replaces, and does not merge with."""
_LABELS = ("nodeLabels", "nodeAnnotations")
"""Maps in which an empty text is a value."""


@dataclass(frozen=True)
class Difference:
    """Two patches by document: one cannot take a value away and set it again."""

    removed: Documents = field(default_factory=dict, repr=False)
    added: Documents = field(default_factory=dict, repr=False)


def difference(old: Documents, new: Documents) -> Difference:
    """Return what makes ``new`` of ``old``, but for machine secrets."""
    removed, added = _maps(old.get(MAIN) or {}, new.get(MAIN) or {}, ())
    without: dict[str, Any] = {MAIN: removed} if removed else {}
    more: dict[str, Any] = {MAIN: added} if added else {}
    for title in [*old, *(each for each in new if each not in old)]:
        if title == MAIN or old.get(title) == new.get(title):
            continue
        if title in old:
            without[title] = {key: old[title][key] for key in _NAMES if key in old[title]} | DELETE
        if title in new:
            more[title] = new[title]
    return Difference(without, more)


def shared(differences: Sequence[Difference]) -> Difference:
    """Return what all of them have."""
    return Difference(*(_common([getattr(each, side) for each in differences]) for side in ("removed", "added")))


def _maps(old: Mapping[str, Any], new: Mapping[str, Any], path: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    removed: dict[str, Any] = {}
    added: dict[str, Any] = {}
    for key in [*old, *(each for each in new if each not in old)]:
        place = (*path, key)
        without: Any
        more: Any
        before, after = old.get(key, MISSING), new.get(key, MISSING)
        if before == after or is_machines(place) or place in DISKS:
            continue
        if isinstance(before, dict) and isinstance(after, dict) and place not in _WHOLE:
            without, more = _maps(before, after, place)
        elif _is_nothing(after, place):  # which a patch cannot set
            without, more = {} if _is_nothing(before, place) else DELETE, {}
        elif _is_nothing(before, place) or not isinstance(after, dict | list):
            without, more = {}, after
        elif isinstance(before, list) and isinstance(after, list) and _is_longer(before, after):
            without, more = {}, after[len(before) :]
        else:
            without, more = DELETE, after
        if without:
            removed[key] = without
        if not _is_nothing(more, place):
            added[key] = more
    return removed, added


def _is_nothing(value: Any, place: Path) -> bool:
    if value == "" and place[-2] in _LABELS:
        return False
    return value is MISSING or (not value and value is not False)


def _is_longer(old: list[Any], new: list[Any]) -> bool:
    """Whether a patch only has to append: to a list of texts, as entries with names are merged."""
    return new[: len(old)] == old and all(isinstance(each, str) for each in new)


def _common(trees: Sequence[Mapping[str, Any]], above: Path = ()) -> dict[str, Any]:
    """Return what is the same in all trees. Documents with a kind are taken whole."""
    found: dict[str, Any] = {}
    first, *others = trees
    for key, value in first.items():
        values, place = [each.get(key, MISSING) for each in others], (*above, key)
        if all(each == value for each in values):
            found[key] = value
        elif place[0] != MAIN or place[1:] in _WHOLE:
            continue
        elif all(isinstance(each, dict) and each != DELETE for each in (value, *values)):
            found[key] = _common([value, *values], place)
    return {key: value for key, value in found.items() if value != {}}
