"""Track the history of every value in a config as patches are applied.

Changes are derived by comparing the values before and after each step, so nothing that Talos's merge does is missed.
The patch's YAML nodes supply the line numbers, and show which values it set without changing them.

Histories are never modified, so nodes share the history of each section that the same patches built.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple, override

from talos_stacks.core.trees import once_per_object
from talos_stacks.machineconfig.paths import MAIN, Path
from talos_stacks.machinery.merge import is_same_item
from talos_stacks.machinery.structure import AnyMap, ListOf, MapOf, Release, Struct, Type
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, SequenceNode
from talos_stacks.machinery.yaml.load import line as line_of

Pairs = list[tuple[int | None, int | None]]
"""For each entry of the resulting list, its index in the previous list and its index in the patch."""
_SECTION_DEPTH = 2
"""The length of a path such as machine.kubelet."""


def _match_entries(kind: Type, before: list[Any], after: list[Any], patch: list[Any] | None) -> Pairs:
    """Pair each entry of ``after`` with its source. ``patch`` is the patch's list, or None if the patch has none."""
    pairs = _deletion_pairs(before, after) if patch is None else _merge_pairs(kind, before, patch)
    if len(pairs) != len(after):
        pairs = [(index if index < len(before) else None, None) for index in range(len(after))]
    return pairs


def _merge_pairs(kind: Type, before: list[Any], patch: list[Any]) -> Pairs:
    """Follow Talos's list merge, which replaces the list, merges it by key, or appends to it."""
    if isinstance(kind, ListOf) and not kind.key and kind.replaces:
        return [(index if index < len(before) else None, index) for index in range(len(patch))]
    pairs: Pairs = [(index, None) for index in range(len(before))]
    merged = list(before)
    for index, item in enumerate(patch):
        match = None
        if isinstance(kind, ListOf) and kind.key:
            keys = kind.key.split("|")
            match = next(
                (
                    position
                    for position, other in enumerate(merged)
                    if other and item and is_same_item(keys, other, item)
                ),
                None,
            )
        if match is None:
            pairs.append((None, index))
            if not (isinstance(kind, ListOf) and kind.replaces):
                merged.append(item)
        else:
            pairs[match] = (pairs[match][0], index)
    return pairs


def _deletion_pairs(before: list[Any], after: list[Any]) -> Pairs:
    """Pair the entries of a list that the patch does not set, although it may have deleted some."""
    if len(after) >= len(before):
        return [(index if index < len(before) else None, None) for index in range(len(after))]
    pairs: Pairs = []
    position = 0
    for value in after:
        while position < len(before) and before[position] != value and len(before) - position > len(after) - len(pairs):
            position += 1
        pairs.append((position if position < len(before) else None, None))
        position += 1
    return pairs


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
        return f"{self.folder}{self.file}" if self.file else None

    @override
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
Removals = tuple[tuple[str, Path, ValueEvents], ...]
"""The document title, path and steps of each value that was deleted and not set again."""


class History(NamedTuple):
    """The steps of one value, and the histories of its children if it is a map or list."""

    steps: ValueEvents = ()
    keys: Mapping[str, History] = frozendict()
    items: tuple[History, ...] = ()

    def all(self, path: Path) -> list[tuple[Path, ValueEvents]]:
        """Return the steps of every scalar and empty container at or below ``path``."""
        if not self.keys and not self.items:
            return [(path, self.steps)]
        children: list[tuple[str | int, History]] = [*self.keys.items(), *enumerate(self.items)]
        return [entry for part, child in children for entry in child.all((*path, part))]

    def at(self, path: Path) -> History:
        """Return the history of a descendant, which is empty if there is none."""
        history = self
        for part in path:
            inside = isinstance(part, int) and part < len(history.items)
            history = history.items[int(part)] if inside else history.keys.get(str(part), NO_HISTORY)
        return history


NO_HISTORY = History()


@dataclass(frozen=True)
class Cursor:
    """A position in a patch: its value, node and line. If the patch has no value there, the line is the parent's."""

    source: Callable[[int | None], Origin]
    """Returns the origin for a line of the patch."""
    value: Any = MISSING
    node: Node | None = None
    line: int | None = None

    @property
    def has_value(self) -> bool:
        return self.value is not MISSING

    @property
    def origin(self) -> Origin:
        return self.source(self.line)

    @cached_property
    def outside(self) -> Cursor:
        """The position of a child that the patch has no value for."""
        return Cursor(self.source, line=self.line) if self.has_value else self

    @cached_property
    def keys(self) -> Mapping[str, Cursor]:
        """The positions of the keys that the patch sets in this map."""
        pairs = self.node.value if isinstance(self.node, MappingNode) else ()
        written = {key.value: (node, line_of(key)) for key, node in reversed(pairs) if isinstance(key, ScalarNode)}
        entries = self.value.items() if isinstance(self.value, dict) else ()
        return {name: Cursor(self.source, value, *written.get(name, (None, self.line))) for name, value in entries}

    def item(self, index: int) -> Cursor:
        node = self.node.value[index] if isinstance(self.node, SequenceNode) else None
        return Cursor(self.source, self.value[index], node, self.line if node is None else line_of(node))


@dataclass
class Trace:
    """Follows one step in the document with the given title, and updates ``removed``."""

    release: Release
    title: str
    removed: Removals

    def follow(
        self, kind: Type, history: History, before: Any, after: Any, position: Cursor, path: Path = ()
    ) -> History:
        """Return the history after the change from ``before`` to ``after``, which are both of type ``kind``."""
        if len(path) != (_SECTION_DEPTH if self.title == MAIN else 0):
            return self._follow(kind, history, before, after, position, path)
        history, self.removed = Trace._follow_section(
            self.removed, kind, history, before, after, position, release=self.release, title=self.title, path=path
        )
        return history

    def record_deletion(self, history: History, path: Path, position: Cursor) -> None:
        self.removed += tuple(
            (self.title, deleted_path, (*steps, ValueEvent(position.origin, steps[-1].value, deleted=True)))
            for deleted_path, steps in history.all(path)
            if steps
        )

    @staticmethod
    @once_per_object
    def _follow_section(
        removed: Removals,
        kind: Type,
        history: History,
        before: Any,
        after: Any,
        position: Cursor,
        *,
        release: Release,
        title: str,
        path: Path,
    ) -> tuple[History, Removals]:
        trace = Trace(release, title, removed)
        return trace._follow(kind, history, before, after, position, path), trace.removed

    def _follow(self, kind: Type, history: History, before: Any, after: Any, position: Cursor, path: Path) -> History:
        if isinstance(after, dict):
            history = self._map(kind, history, before if isinstance(before, dict) else {}, after, position, path)
        elif isinstance(after, list):
            history = self._list(kind, history, before if isinstance(before, list) else [], after, position, path)
        if isinstance(after, (dict, list)) and after:
            return history
        if (
            before is MISSING
            or before != after
            or type(before) is not type(after)
            or (position.has_value and position.value == after)
        ):
            earlier = self._restore(path) if before is MISSING and self.removed else ()
            return History((*earlier, *history.steps, ValueEvent(position.origin, after)))
        return History(history.steps)

    def _restore(self, path: Path) -> ValueEvents:
        """Return the steps of a value that was previously deleted at a path, which then no longer counts as removed."""
        # A list index is not an identity: a later entry at the same index may be unrelated.
        if all(isinstance(part, str) for part in path):
            for index, (title, removed_path, steps) in enumerate(self.removed):
                if (title, removed_path) == (self.title, path):
                    self.removed = self.removed[:index] + self.removed[index + 1 :]
                    return steps
        return ()

    def _map(
        self, kind: Type, history: History, before: Mapping[str, Any], after: Any, position: Cursor, path: Path
    ) -> History:
        histories: dict[str, History] = {}
        for key, value in after.items():
            histories[key], old = history.keys.get(key, NO_HISTORY), before.get(key, MISSING)
            if old is value and key not in position.keys:
                continue
            inner, replaces = _child_type(kind, key, self.release)
            cursor = position.keys.get(key) or position.outside
            if replaces and isinstance(inner, ListOf) and not inner.key and cursor.has_value:
                inner = ListOf(inner.item, inner.item_optional, "", replaces=True)
            histories[key] = self.follow(inner, histories[key], old, value, cursor, (*path, key))
        for key, child in history.keys.items():
            if key not in after:
                self.record_deletion(child, (*path, key), position)
        return History(history.steps, histories, history.items)

    def _list(
        self, kind: Type, history: History, before: list[Any], after: list[Any], position: Cursor, path: Path
    ) -> History:
        patch_items = position.value if isinstance(position.value, list) else None
        pairs = _match_entries(kind, before, after, patch_items)
        inner: Type = kind.item if isinstance(kind, ListOf) else AnyMap()
        histories = []
        for index, (old, new) in enumerate(pairs):
            entry = history.items[old] if old is not None and old < len(history.items) else NO_HISTORY
            cursor = position.item(new) if new is not None else position.outside
            previous = MISSING if old is None else before[old]
            histories.append(self.follow(inner, entry, previous, after[index], cursor, (*path, index)))
        surviving = {old for old, _ in pairs}
        for index, entry in enumerate(history.items):
            if index not in surviving:
                self.record_deletion(entry, (*path, index), position)
        return History(history.steps, history.keys, tuple(histories))


def _child_type(kind: Type, key: str, release: Release) -> tuple[Type, bool]:
    """Return the type at a key, and whether a patch replaces that value instead of merging into it."""
    if isinstance(kind, Struct):
        field = kind.at(release).get(key)
        return (field.type, field.replaces) if field else (AnyMap(), False)
    return (kind.item if isinstance(kind, MapOf) else AnyMap()), False
