"""Check for YAML values that Talos interprets differently from how they look, or that its merge ignores."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from talos_stacks.findings import Finding, Location, format_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.checks.structure import struct_of, typed_entries, without_deletions
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.model import Entry, Patch, parse
from talos_stacks.machineconfig.paths import MAIN, Path, format_config_path, leaves, value_at, values_by_title
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.decode import DecodeState, decode
from talos_stacks.machinery.merge import is_same_item
from talos_stacks.machinery.structure import STRUCTS, AnyMap, ListOf, MapOf, Scalar, Struct, Type
from talos_stacks.machinery.yaml.emit import normalize_timestamp
from talos_stacks.machinery.yaml.load import PLAIN, Node, ScalarNode, is_null, value_of

_OCTAL = re.compile(r"[-+]?0[0-7_]*[1-7][0-7_]*")
_TRAILING = re.compile(r"[-+]?[0-9]+\.[0-9]+0")
_NULLS = frozenset(("~", "null", "Null", "NULL"))
_NUMBERS = frozenset(("int", "int32", "uint", "uint8", "uint16", "uint32", "uint64", "ports"))
_SCALARS = [field.type for struct in STRUCTS.values() for field in struct.fields if isinstance(field.type, Scalar)]
_ZEROS = {scalar.kind.zero for scalar in _SCALARS} - {"", None}
_ZERO_WORDS = "|".join(sorted(re.escape(zero) for zero in _ZEROS if isinstance(zero, str)))
_MAY_HAVE_EMPTY_VALUE = re.compile(
    r"""^(?P<margin> *)\S.*:[ \t]*(?:\#.*)?$(?!\n(?P=margin)[ -])|:[ \t]*[,}]|"""  # a key without a value
    r"""\"\"|''|\[\s*\]|\{\s*\}|!!|[|>][-+0-9]*\s*$|(?<![\w./:])[-+]?0[0xXob_.]*[a-zA-Z]{0,3}(?![\w./:])|"""
    rf"(?<![\w-])(?i:{_ZERO_WORDS})(?![\w-])",
    re.MULTILINE,
)
"""Matches every text that has an empty or zero value. Most patches do not match, and are skipped without parsing."""


def check_misread_values(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a value that Talos silently changes: leading zeros mean octal, trailing zeros drop, dates gain a time."""
    for part in node_patches.parts:
        for entry, decoded in _changed_values(part.patch.text, part.index):
            written = part.format_value(entry)
            message = f"{format_path(entry.path)}: Talos reads {written} as {decoded}"
            hint = f'use {decoded}, or "{written}" for a string'
            if entry.unpadded_number and written == entry.text:  # a hidden value must not appear in the hint
                hint = f'remove the leading zero: {entry.unpadded_number}, or write "{written}" for a string'
            yield node_patches.finding(part, entry, message, hint)


def check_null_values(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a null value, because Talos's merge ignores it where other tools would delete the key."""
    for part in node_patches.parts:
        for entry in _nulls(part.patch.text, part.index):
            message = f"{format_path(entry.path)}: {entry.text} has no effect and does not delete the key"
            hint = "use {$patch: delete} to delete the key, or remove the line"
            yield node_patches.finding(part, entry, message, hint)


@lru_cache(maxsize=8192)
def _changed_values(text: str, index: int) -> tuple[tuple[Entry, str], ...]:
    values = ((entry, _decoded_value(entry, kind)) for entry, kind, _ in typed_entries(parse(text)[index]))
    return tuple((entry, decoded) for entry, decoded in values if decoded)


@lru_cache(maxsize=8192)
def _nulls(text: str, index: int) -> tuple[Entry, ...]:
    values = typed_entries(parse(text)[index]) if any(null in text for null in _NULLS) else ()
    return tuple(entry for entry, kind, _ in values if not isinstance(kind, AnyMap) and _plain(entry) in _NULLS)


def _decoded_value(entry: Entry, kind: Type) -> str:
    text = _plain(entry)
    is_number = isinstance(kind, Scalar) and kind.name in _NUMBERS
    if not (is_number or isinstance(kind, AnyMap)):
        return ""
    if _OCTAL.fullmatch(text):
        return str(int(text.replace("_", ""), 8))
    if is_number:
        return ""
    stamp = normalize_timestamp(text)
    if stamp is not None:
        return "" if stamp == text else stamp
    return str(float(text)) if _TRAILING.fullmatch(text) else ""


def _plain(entry: Entry) -> str:
    return str(entry.node.value) if isinstance(entry.node, ScalarNode) and entry.node.tag == PLAIN else ""


@dataclass(frozen=True)
class _KeyedItem:
    """A list entry, identified by its merge keys."""

    keys: tuple[str, ...]
    item: dict[str, Any]


_Steps = tuple[str | _KeyedItem, ...]


def check_empty_values(final: FinalConfig) -> Iterator[Finding]:
    """Reject an empty or zero value that is meant to unset an earlier value, because Talos's merge ignores it."""
    order = {patch.source: index for index, patch in enumerate(final.patches)}
    values = values_by_title(final.configuration)
    for patch in final.patches:
        for title, entry, steps in _ignored_values(patch.text):
            path = _resolve_path(values.get(title), steps)
            if path is not None:
                yield from _surviving_value(final, patch, title, entry, path, order)


def _surviving_value(
    final: FinalConfig, patch: Patch, title: str, entry: Entry, path: Path, order: dict[str, int]
) -> Iterator[Finding]:
    """Yield a finding if ``path`` holds a value that was set before the patch."""
    for below, value in leaves(value_at(final.origins.documents.get(title, {}), path)):
        origin = final.origins.origin(title, (*path, *below)) if value or value is False else None
        if origin is not None and order.get(origin.file, -1) < order[patch.source]:
            source = final.source_of((*path, *below), title)
            message = f"{format_config_path(title, path)}: {_describe(entry)} does not unset the value from {source}"
            hint = _hint(source, title, path, generated=not origin.file)
            location = Location(patch.file, patch.line(entry.line), path, title, (final.node.name,))
            yield Finding(location, message, hint)
            return


def _hint(source: str, title: str, path: Path, *, generated: bool) -> str:
    """Explain how to remove a value. Talos cannot delete a key inside a list entry."""
    index = next((position for position, part in enumerate(path) if isinstance(part, int)), None)
    if index is None:
        return "delete it with {$patch: delete}"
    if not generated:
        return f"change it in {source}"
    return (
        f"remove it, or delete {format_config_path(title, path[:index])} with"
        " {$patch: delete}, which drops all its generated entries, and set them in full in a later patch"
    )


def _describe(entry: Entry) -> str:
    if isinstance(entry.node, ScalarNode):
        return entry.text or ("an empty value" if is_null(entry.node) else '""')
    return "an empty list" if entry.node.tag.endswith("seq") else "an empty map"


def _resolve_path(value: Any, steps: _Steps) -> Path | None:
    """Return the path that ``steps`` lead to in a config, or None if the value there is missing or empty."""
    path: Path = ()
    for step in steps:
        if isinstance(step, _KeyedItem):
            items = value if isinstance(value, list) else []
            index = next(
                (position for position, item in enumerate(items) if is_same_item(list(step.keys), item, step.item)),
                None,
            )
            if index is None:
                return None
            path, value = (*path, index), items[index]
        else:
            path, value = (*path, step), value.get(step) if isinstance(value, dict) else None
    return path if value or value is False else None


@lru_cache(maxsize=8192)
def _ignored_values(text: str) -> tuple[tuple[str, Entry, _Steps], ...]:
    """Return the document title, entry and steps of each value that a merge would ignore."""
    try:
        documents = parse(text) if _MAY_HAVE_EMPTY_VALUE.search(text) else ()
    except ConfigError:  # the yaml check reports this
        return ()
    ignored: list[tuple[str, Entry, _Steps]] = []
    for document in documents:
        struct, node = struct_of(document), without_deletions(document.root.node)
        if struct is not None and node is not None and document.changes:
            root = Entry((), document.root.line, node)
            title = MAIN if document.is_main else document.qualified_name
            ignored += [(title, entry, steps) for entry, steps in _walk(struct, root, ())]
    return tuple(ignored)


def _walk(kind: Type, entry: Entry, steps: _Steps) -> Iterator[tuple[Entry, _Steps]]:
    if _is_null(entry.node):  # null-deletes-nothing reports this
        return
    if _is_empty_collection(entry.node):
        yield entry, steps
    elif isinstance(kind, Struct):
        yield from _in_struct(kind, entry, steps)
    elif isinstance(kind, MapOf):
        yield from _in_map(kind, entry, steps)
    elif isinstance(kind, ListOf) and kind.key and not kind.replaces:
        for child in entry.items:
            item = decode(kind.item, child.node, (), DecodeState(DEFAULT_RELEASE))
            if isinstance(item, dict):
                yield from _walk(kind.item, child, (*steps, _KeyedItem(tuple(kind.key.split("|")), item)))
    elif isinstance(kind, AnyMap):
        yield from _in_anything(entry, steps)


def _in_map(kind: MapOf, entry: Entry, steps: _Steps) -> Iterator[tuple[Entry, _Steps]]:
    for child in entry.keys:
        if not isinstance(kind.item, Scalar):
            yield from _walk(kind.item, child, (*steps, _key(child)))
        elif not kind.overrides and _is_empty(child.node):
            yield child, (*steps, _key(child))


def _in_struct(kind: Struct, entry: Entry, steps: _Steps) -> Iterator[tuple[Entry, _Steps]]:
    reading = DecodeState(DEFAULT_RELEASE)
    decoded = decode(kind, entry.node, (), reading)
    invalid = {
        problem.path[0]
        for problem in (*reading.duplicates, *reading.type_errors, *reading.unknown_keys)
        if problem.path
    }
    fields = kind.at(DEFAULT_RELEASE)
    for child in entry.keys:
        field = fields.get(_key(child))
        if field is None or field.name in invalid or field.replaces:
            continue
        if isinstance(field.type, Struct) and _is_empty_collection(child.node):
            continue  # an empty section, to be filled in later
        if not isinstance(field.type, Scalar):
            yield from _walk(field.type, child, (*steps, field.name))
        elif field.name not in decoded and not (_is_null(child.node) and child.text):
            yield child, (*steps, field.name)


def _in_anything(entry: Entry, steps: _Steps) -> Iterator[tuple[Entry, _Steps]]:
    for child in entry.keys:
        if child.keys:
            yield from _in_anything(child, (*steps, _key(child)))
        elif not _is_null(child.node) and _is_empty(child.node):
            yield child, (*steps, _key(child))


def _key(entry: Entry) -> str:
    return str(entry.path[-1])


def _is_null(node: Node) -> bool:
    return isinstance(node, ScalarNode) and is_null(node)


def _is_empty_collection(node: Node) -> bool:
    return not isinstance(node, ScalarNode) and not node.value


def _is_empty(node: Node) -> bool:
    """Return whether Talos treats a value as zero. A boolean never counts as zero."""
    try:
        value = value_of(node)
    except ConfigError:  # another check reports this
        return False
    return not value and not isinstance(value, bool)
