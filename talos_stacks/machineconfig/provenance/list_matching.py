"""Match list entries before and after a patch, the same way that Talos's merge does."""

from typing import Any

from talos_stacks.machinery.merge import is_same_item
from talos_stacks.machinery.structure import ListOf, Type

Pairs = list[tuple[int | None, int | None]]
"""For each entry of the resulting list, its index in the previous list and its index in the patch."""


def match_entries(kind: Type, before: list[Any], after: list[Any], patch: list[Any] | None) -> Pairs:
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
