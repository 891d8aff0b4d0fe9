"""Check for YAML values that Talos interprets differently from how they look."""

import re
from collections.abc import Iterator
from functools import lru_cache

from talos_stacks.findings import Finding, format_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.checks.typed import typed_entries
from talos_stacks.machineconfig.documents import Entry, parse
from talos_stacks.machinery.structure import AnyMap, Scalar, Type
from talos_stacks.machinery.timestamps import normalize_timestamp
from talos_stacks.machinery.yaml.load import PLAIN, ScalarNode

_OCTAL = re.compile(r"[-+]?0[0-7_]*[1-7][0-7_]*")
_TRAILING = re.compile(r"[-+]?[0-9]+\.[0-9]+0")
_NULLS = frozenset(("~", "null", "Null", "NULL"))
_NUMBERS = frozenset(("int", "int32", "uint", "uint8", "uint16", "uint32", "uint64", "ports"))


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
            yield node_patches.finding(
                part, entry, message, "use {$patch: delete} to delete the key, or remove the line"
            )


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
    if isinstance(kind, Scalar) and kind.name not in _NUMBERS:
        return ""
    if not isinstance(kind, Scalar | AnyMap):
        return ""
    if _OCTAL.fullmatch(text):
        return str(int(text.replace("_", ""), 8))
    if not isinstance(kind, AnyMap):
        return ""
    stamp = normalize_timestamp(text)
    if stamp is not None:
        return "" if stamp == text else stamp
    return str(float(text)) if _TRAILING.fullmatch(text) else ""


def _plain(entry: Entry) -> str:
    """Return the text of an unquoted, untagged scalar, or "" for any other node."""
    return str(entry.node.value) if isinstance(entry.node, ScalarNode) and entry.node.tag == PLAIN else ""
