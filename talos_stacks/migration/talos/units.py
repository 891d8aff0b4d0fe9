"""Group the settings that a node needs into units, which go into one patch folder as a whole."""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.findings import Path
from talos_stacks.machineconfig.link_settings import INTERFACES, LINK_KINDS
from talos_stacks.machineconfig.paths import MAIN, kind_of
from talos_stacks.migration.talos.derive_patches import ORDERED_KINDS, Difference
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.settings import PatchSetting, settings_in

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
        """Whether the unit configures a link."""
        first = self.settings[0]
        return kind_of(first.title) in LINK_KINDS or (first.title, first.path) == (MAIN, INTERFACES)


@dataclass(frozen=True)
class Share:
    """A unit, and the nodes that have exactly this unit."""

    key: Key
    unit: Unit
    holders: Sequence[Machine]


def units_of(change: Difference) -> dict[Key, Unit]:
    """Return the units of a node's patches."""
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
