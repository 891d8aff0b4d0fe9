"""Track the history of every value in a config as patches are applied.

Changes are derived by comparing the values before and after each step, so nothing that Talos's merge does is missed.
The patch's YAML nodes supply the line numbers, and show which values it set without changing them.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.machineconfig.paths import Path
from talos_stacks.machineconfig.provenance.list_matching import match_entries
from talos_stacks.machinery.structure import AnyMap, ListOf, MapOf, Release, Struct, Type
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, SequenceNode
from talos_stacks.machinery.yaml.load import line as line_of


class _Missing:
    """An absent value, as opposed to null."""


MISSING: Any = _Missing()


@dataclass(frozen=True)
class Origin:
    """A file and line. For a value that comes from no file, ``title`` describes the source."""

    file: str
    line: int | None = None
    title: str = ""
    folder: str = "patches/"
    is_built_in: bool = False
    """Whether the file is in the package. A project file at ``path`` would override it."""

    @property
    def path(self) -> str | None:
        """The file's path relative to the project."""
        return f"{self.folder}{self.file}" if self.file else None

    def __str__(self) -> str:
        """Return a location such as ``patches/all/10-hostname.yaml.j2:5``."""
        if not self.file:
            return self.title
        location = f"{self.path}" if self.line is None else f"{self.path}:{self.line}"
        return f"{location} (built in)" if self.is_built_in else location


@dataclass(frozen=True)
class ValueEvent:
    """One event in a value's history: it was set, or deleted. For a deletion, ``value`` is the old value."""

    origin: Origin
    value: Any = field(repr=False)
    deleted: bool = False


ValueEvents = tuple[ValueEvent, ...]


@dataclass
class History:
    """The steps of one value, and the histories of its children if it is a map or list."""

    steps: ValueEvents = ()
    keys: dict[str, "History"] = field(default_factory=dict)
    items: list["History"] = field(default_factory=list)

    def all(self, path: Path) -> list[tuple[Path, ValueEvents]]:
        """Return the steps of every scalar and empty container at or below ``path``."""
        if not self.keys and not self.items:
            return [(path, self.steps)]
        children: list[tuple[str | int, History]] = [*self.keys.items(), *enumerate(self.items)]
        return [entry for part, child in children for entry in child.all((*path, part))]


@dataclass(frozen=True)
class Cursor:
    """A position in a patch: its value, node and line. If the patch has no value there, the line is the parent's."""

    value: Any = MISSING
    node: Node | None = None
    line: int | None = None

    @property
    def has_value(self) -> bool:
        """Whether the patch has a value at this position."""
        return self.value is not MISSING

    def key(self, name: str) -> "Cursor":
        """Move to a map key."""
        if not isinstance(self.value, dict) or name not in self.value:
            return Cursor(line=self.line)
        pairs = self.node.value if isinstance(self.node, MappingNode) else ()
        for key, node in pairs:
            if isinstance(key, ScalarNode) and key.value == name:
                return Cursor(self.value[name], node, line_of(key))
        return Cursor(self.value[name], None, self.line)

    def item(self, index: int) -> "Cursor":
        """Move to a list entry."""
        node = self.node.value[index] if isinstance(self.node, SequenceNode) else None
        return Cursor(self.value[index], node, self.line if node is None else line_of(node))


@dataclass
class Trace:
    """Updates the history of one document. ``removed`` is called with the steps of each deleted value."""

    release: Release
    origin: Callable[[int | None], Origin]
    """Returns the origin for a line of the current patch."""
    removed: Callable[[Path, ValueEvents], None]
    earlier: Callable[[Path], ValueEvents]
    """Returns the steps of a value that was previously deleted at a path."""

    def follow(self, kind: Type, history: History, before: Any, after: Any, position: Cursor, path: Path = ()) -> None:
        """Update a history for the change from ``before`` to ``after``, which are both of type ``kind``."""
        if isinstance(after, dict):
            self._map(kind, history, before if isinstance(before, dict) else {}, after, position, path)
        elif isinstance(after, list):
            self._list(kind, history, before if isinstance(before, list) else [], after, position, path)
        if isinstance(after, dict | list) and after:
            return
        history.keys, history.items = {}, []
        if (
            before is MISSING
            or before != after
            or type(before) is not type(after)
            or (position.has_value and position.value == after)
        ):
            earlier = () if before is not MISSING else self.earlier(path)
            history.steps = (*earlier, *history.steps, ValueEvent(self.origin(position.line), after))

    def record_deletion(self, history: History, path: Path, line: int | None) -> None:
        """Record that every value in a history was deleted."""
        origin = self.origin(line)
        for deleted_path, steps in history.all(path):
            if steps:
                self.removed(deleted_path, (*steps, ValueEvent(origin, steps[-1].value, deleted=True)))

    def _map(
        self, kind: Type, history: History, before: Mapping[str, Any], after: Any, position: Cursor, path: Path
    ) -> None:
        histories: dict[str, History] = {}
        for key, value in after.items():
            histories[key] = history.keys.get(key) or History()
            inner, replaces = _child_type(kind, key, self.release)
            cursor = position.key(key)
            if replaces and isinstance(inner, ListOf) and not inner.key and cursor.has_value:
                inner = ListOf(inner.item, inner.item_optional, "", replaces=True)
            self.follow(inner, histories[key], before.get(key, MISSING), value, cursor, (*path, key))
        for key in history.keys.keys() - after.keys():
            self.record_deletion(history.keys[key], (*path, key), position.line)
        history.keys = histories

    def _list(
        self, kind: Type, history: History, before: list[Any], after: list[Any], position: Cursor, path: Path
    ) -> None:
        patch_items = position.value if isinstance(position.value, list) else None
        pairs = match_entries(kind, before, after, patch_items)
        inner: Type = kind.item if isinstance(kind, ListOf) else AnyMap()
        histories = []
        for index, (old, new) in enumerate(pairs):
            entry = history.items[old] if old is not None and old < len(history.items) else History()
            cursor = position.item(new) if new is not None else Cursor(line=position.line)
            self.follow(inner, entry, MISSING if old is None else before[old], after[index], cursor, (*path, index))
            histories.append(entry)
        surviving = {old for old, _ in pairs}
        for index, entry in enumerate(history.items):
            if index not in surviving:
                self.record_deletion(entry, (*path, index), position.line)
        history.items = histories


def _child_type(kind: Type, key: str, release: Release) -> tuple[Type, bool]:
    """Return the type at a key, and whether a patch replaces that value instead of merging into it."""
    if isinstance(kind, Struct):
        field = kind.at(release).get(key)
        return (field.type, field.replaces) if field else (AnyMap(), False)
    return (kind.item if isinstance(kind, MapOf) else AnyMap()), False
