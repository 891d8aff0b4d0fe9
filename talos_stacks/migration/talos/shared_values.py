"""Decide how nodes can share a part of a list or a document.

A narrower folder must not delete the shared value, because it would also delete what the user adds in all/ later.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.machineconfig.paths import Documents
from talos_stacks.machinery.structure import Scalar
from talos_stacks.migration.talos.derive_patches import difference, is_appendable, is_replaced, type_at
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.units import Share, Unit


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
