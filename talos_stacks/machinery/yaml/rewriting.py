"""Give a YAML document new values with as few changes to its text as possible."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from talos_stacks.core.trees import children
from talos_stacks.findings import Path
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.editing import comments_of, dump_commented, expand_aliases, remove_value, set_value

_REMOVED = object()


def propose_texts(text: str, old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    """Yield texts for the values ``new``, the closest to ``text`` first. ``old`` are the values that it has now.

    The caller must read each one back, because a change at an anchor also reaches its aliases.
    """
    changes = list(_differences(old, new, ()))
    yield _apply(text, changes)
    with suppress(ConfigError):
        yield _apply(expand_aliases(text, old), changes)
    yield dump_commented(new, comments_of(text))


def _apply(text: str, changes: list[tuple[Path, Any]]) -> str:
    for path, value in changes:
        with suppress(ConfigError):  # the path leads through an alias, whose anchor may get the same change
            text = remove_value(text, path) if value is _REMOVED else set_value(text, path, value)
    return text


def _differences(old: Any, new: Any, path: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the path and the value of each change. Removals come last, so that list indexes stay valid."""
    if old == new:
        return
    if not (old and new and isinstance(old, dict | list) and isinstance(new, type(old))):
        yield path, new
        return
    before = dict(children(old))
    after = dict(zip(_kept_indexes(old, new), new, strict=True)) if isinstance(new, list) else new
    for key, value in after.items():
        if key in before:
            yield from _differences(before[key], value, (*path, key))
        else:
            yield (*path, key), value
    yield from (((*path, key), _REMOVED) for key in reversed(before) if key not in after)


def _kept_indexes(old: Any, new: list[Any]) -> list[int]:
    """Return the index in the text for each new item. A list that shrinks keeps its most similar items."""
    if len(new) >= len(old):
        return list(range(len(new)))

    def similarity(index: int) -> tuple[bool, int]:
        entries = list(children(old[index]))
        return old[index] in new, max(sum(entry in entries for entry in children(item)) for item in new)

    return sorted(sorted(range(len(old)), key=similarity)[-len(new) :])
