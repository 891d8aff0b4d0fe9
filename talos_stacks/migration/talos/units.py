"""Group the settings that a node needs into units, which go into one patch folder as a whole, or are shared in part.

A narrower folder must not delete the shared value, because it would also delete what the user adds in all/ later.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.link_settings import INTERFACES, LINK_KINDS
from talos_stacks.machineconfig.paths import MAIN, Documents, kind_of, type_at
from talos_stacks.machinery.structure import Scalar
from talos_stacks.migration.talos.derive_patches import (
    ORDERED_KINDS,
    Difference,
    PatchSetting,
    difference,
    is_appendable,
    is_replaced,
    settings_in,
)
from talos_stacks.migration.talos.machine import Machine

Key = tuple[str, Path]
"""A document's title and a path. It identifies a unit among those of a node."""
_WHOLE_KINDS = (*ORDERED_KINDS, "LinkAliasConfig")
"""All documents of such a kind are one unit, which keeps their order."""


@dataclass(frozen=True)
class Unit:
    """A value to set, a deletion, or a deletion with the value that it makes way for."""

    removed: tuple[PatchSetting, ...] = ()
    added: tuple[PatchSetting, ...] = ()

    @property
    def settings(self) -> tuple[PatchSetting, ...]:
        """The values, and then the deletions."""
        return (*self.added, *self.removed)

    @property
    def is_link(self) -> bool:
        first = self.settings[0]
        return kind_of(first.title) in LINK_KINDS or (first.title, first.path) == (MAIN, INTERFACES)


@dataclass(frozen=True)
class Share:
    """A unit, and the nodes that have exactly this unit."""

    key: Key
    unit: Unit
    holders: Sequence[Machine]


def units_of(change: Difference) -> dict[Key, Unit]:
    removed: dict[Key, list[PatchSetting]] = {}
    added: dict[Key, list[PatchSetting]] = {}
    deletions = settings_in(change.removed)
    for setting in deletions:
        removed.setdefault(_key(setting), []).append(setting)
    for setting in settings_in(change.added):
        added.setdefault(_key(next(filter(setting.overlaps, deletions), setting)), []).append(setting)
    return {key: Unit(tuple(removed.get(key, ())), tuple(added.get(key, ()))) for key in (*added, *removed)}


def _key(setting: PatchSetting) -> Key:
    kind = kind_of(setting.title)
    return (kind, ()) if kind in _WHOLE_KINDS else (setting.title, setting.path)


def clears_collection(unit: Unit) -> bool:
    """Return whether a unit deletes a list or a section to which other patches can add."""
    if len(unit.removed) != 1:
        return False
    deletion = unit.removed[0]
    if not deletion.path or is_replaced(deletion.title, deletion.path):
        return False
    return not isinstance(type_at(deletion.title, deletion.path), Scalar | None)


def starts_with(unit: Unit, start: Unit) -> bool:
    """Return whether a later patch can turn one unit's list into that of another by appending to it."""
    entries = _entries(unit)
    return bool(entries) and _with_entries(unit, entries[: len(_entries(start))]) == start


def can_override(share: Share, unit: Unit, machine: Machine) -> bool:
    """Return whether a node can get a shared value, and then its own without a deletion."""
    setting = unit.added[0]
    if unit == share.unit or not isinstance(setting.value, list | dict):
        return True
    if setting.path:
        return starts_with(unit, share.unit)
    return not difference(_document(share.holders[0], setting.title), _document(machine, setting.title)).removed


def leading_entries(units: Sequence[Unit]) -> dict[int, Unit]:
    """Return the entries that precede the shared part of some lists, by the index of each unit that has any."""
    lists = [[] if unit.removed else _entries(unit) for unit in units]
    common = [entry for entry in lists[0] if all(entry in own for own in lists)]
    if not common:
        return {}
    starts = [own.index(common[0]) for own in lists]
    rests = [own[start:] for own, start in zip(lists, starts, strict=True)]
    shared = min(rests, key=len)
    if any(rest[: len(shared)] != shared for rest in rests):
        return {}
    return {index: _with_entries(units[index], lists[index][:start]) for index, start in enumerate(starts) if start}


def _entries(unit: Unit) -> list[Any]:
    """Return the entries of a unit that sets an appendable list, and otherwise none."""
    if len(unit.added) != 1:
        return []
    setting = unit.added[0]
    return list(setting.value) if is_appendable(setting.title, setting.path, setting.value) else []


def _with_entries(unit: Unit, entries: list[Any]) -> Unit:
    return replace(unit, added=(replace(unit.added[0], value=entries),))


def _document(machine: Machine, title: str) -> Documents:
    config = machine.configuration
    return {own.title: own.encode(config.release) for own in config.documents if own.title == title}
