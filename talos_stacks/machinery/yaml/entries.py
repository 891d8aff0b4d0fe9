"""View YAML as a tree of entries, each with its path, line and node. Values are not converted."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.findings import Path
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.yaml.composer import compose_shared, find_foreign_text
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, SequenceNode, is_merge, is_null, line

_TAB = "the line is indented with a tab, but YAML allows only spaces"
_MISALIGNED = "the indentation does not match the lines above"

PATCH = "$patch"
"""The key of a patch directive, as in ``$patch: delete``."""
_PADDED_NUMBER = re.compile(r"([-+]?)0+([0-9]+)")
_FILE_MODE = re.compile(r"(mode|permissions?|umask)$", re.IGNORECASE)


def indentation_error(text: str, line: int | None) -> str | None:
    """Describe the indentation error on a line (starting at 1), or return None if the indentation is fine."""
    rows = text.split("\n")
    if line is None or line > len(rows):
        return None
    row = rows[line - 1]
    if "\t" in row[: len(row) - len(row.lstrip())]:
        return _TAB
    return (
        None if _is_aligned(row, [previous for previous in rows[: line - 1] if _has_content(previous)]) else _MISALIGNED
    )


def _is_aligned(row: str, above: list[str]) -> bool:
    """Return whether a row is nested under an open key, or aligned with one of the open levels."""
    indent = _indent(row)
    if not row.strip() or not above or indent == _indent(above[-1]):
        return True
    if indent > max(_levels(above[-1])):
        return above[-1].rstrip().endswith((":", "-", "|", ">", ",", "{", "["))
    lowest = indent + 1
    for previous in reversed(above):  # search upward for the level that the row belongs to
        if indent in _levels(previous) and _indent(previous) < lowest:
            return True
        if _indent(previous) < indent:
            return False
    return False


def _levels(row: str) -> set[int]:
    """Return the columns at which a sibling of a row can start. Each list marker in the row adds one."""
    levels = {_indent(row)}
    rest = row.lstrip()
    while rest.startswith("- "):
        rest = rest[1:].lstrip()
        levels.add(len(row) - len(rest))
    return levels


def _indent(row: str) -> int:
    return len(row) - len(row.lstrip(" "))


def _has_content(row: str) -> bool:
    return bool(row.strip()) and not row.lstrip().startswith("#")


@dataclass(frozen=True)
class Entry:
    """A value in a document, with its path, the line of its key, and its node."""

    path: Path
    line: int
    node: Node

    @property
    def text(self) -> str:
        """The text of a scalar without quotes. Empty for a list or a map."""
        return str(self.node.value) if isinstance(self.node, ScalarNode) else ""

    @property
    def unpadded_number(self) -> str:
        """The number that was meant by one with leading zeros, or else "". In a file mode, they do mean octal."""
        padded = _PADDED_NUMBER.fullmatch(self.text)
        if not padded or (self.path and _FILE_MODE.search(str(self.path[-1]))):
            return ""
        return padded[1] + padded[2]

    @property
    def is_empty(self) -> bool:
        """Whether the value is null, an empty list or an empty map."""
        return is_null(self.node) if isinstance(self.node, ScalarNode) else not self.node.value

    @cached_property
    def items(self) -> tuple[Entry, ...]:
        """The entries of a list."""
        if not isinstance(self.node, SequenceNode):
            return ()
        return tuple(Entry((*self.path, i), line(item), item) for i, item in enumerate(self.node.value))

    @property
    def retained_items(self) -> tuple[Entry, ...]:
        """The entries of a list, except those with a ``$patch`` directive."""
        return tuple(item for item in self.items if item.get(PATCH) is None)

    @cached_property
    def pairs(self) -> tuple[Entry, ...]:
        """The entries of a map as written, with ``<<`` not expanded."""
        if not isinstance(self.node, MappingNode):
            return ()
        return tuple(Entry((*self.path, _key(key)), line(key), value) for key, value in self.node.value)

    @cached_property
    def keys(self) -> tuple[Entry, ...]:
        """The entries of a map, including those merged with ``<<``."""
        explicit_keys = {pair.path[-1] for pair in self.pairs}
        if "<<" not in explicit_keys:
            return self.pairs
        entries: list[Entry] = []
        for pair, (key, _) in zip(self.pairs, self.node.value, strict=True):
            entries += (
                [entry for entry in self._merged(pair) if entry.path[-1] not in explicit_keys]
                if is_merge(key)
                else [pair]
            )
        return tuple(entries)

    @property
    def children(self) -> tuple[Entry, ...]:
        """The ``keys`` of a map, or the ``items`` of a list."""
        if isinstance(self.node, ScalarNode):
            return ()
        return self.keys if isinstance(self.node, MappingNode) else self.items

    def _merged(self, pair: Entry) -> Iterator[Entry]:
        for part in pair.items or (pair,):
            yield from Entry(self.path, part.line, part.node).keys

    @cached_property
    def _by_key(self) -> dict[str | int, Entry]:
        return {child.path[-1]: child for child in reversed(self.keys)}

    def get(self, *path: str) -> Entry | None:
        """Return the entry at a relative path, or None. For a duplicate key, return the first entry."""
        entry = self
        for name in path:
            if not isinstance(entry.node, MappingNode) or (child := entry._by_key.get(name)) is None:
                return None
            entry = child
        return entry

    def items_at(self, *path: str) -> tuple[Entry, ...]:
        """Return the ``retained_items`` entries of the list at a relative path, or none if there is no such list."""
        entry = self.get(*path)
        return entry.retained_items if entry else ()

    def walk(self) -> Iterator[Entry]:
        pending = [self]
        while pending:
            entry = pending.pop()
            yield entry
            pending += reversed(entry.children)


def parse_entries(text: str) -> tuple[Entry, ...]:
    """Return the root entry of each non-empty document. Raises ConfigError with one problem for invalid YAML."""
    try:
        nodes = compose_shared(text)
    except ConfigError as error:
        raise ConfigError(_explain_syntax_error(error.problems[0], text)) from None
    except Exception:  # the parser can raise other exceptions for malformed input
        raise ConfigError("cannot be parsed") from None
    return tuple(Entry((), line(node), node) for node in nodes if not (isinstance(node, ScalarNode) and is_null(node)))


def _explain_syntax_error(problem: ConfigProblem, text: str) -> ConfigProblem:
    last = text.rstrip().count("\n") + 1  # for truncated input, the parser reports the line after the last one
    error_line = None if problem.line is None else min(problem.line, last)
    if foreign := find_foreign_text(text):
        return foreign
    return ConfigProblem(indentation_error(text, error_line) or problem.message, line=error_line)


def _key(node: Node) -> str:
    return str(node.value) if isinstance(node, ScalarNode) else "?"
