"""Helpers for decoded config values: dicts, lists and scalars."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.machinery.yaml.emit import Verbatim

MAPS = (dict, Mapping)
"""``dict`` is first because testing for an abstract class is ten times slower."""


class NonStringKeyMap(dict[str, Any]):
    """A map with a non-string key. Talos cannot deep-copy such a map, so no further patch can be applied."""


def get(values: Any, *path: str | int) -> Any:
    """Return the value at a path of nested maps, or None."""
    for key in path:
        if values is None or not isinstance(values, MAPS):
            return None
        values = values.get(key)
    return values


def is_uncopyable(value: Any) -> bool:
    if isinstance(value, dict):
        return isinstance(value, NonStringKeyMap) or any(map(is_uncopyable, value.values()))
    return any(map(is_uncopyable, value)) if isinstance(value, list) else isinstance(value, Verbatim)


def deep_copy[T](value: T) -> T:
    if isinstance(value, dict):
        return type(value)({key: deep_copy(item) for key, item in value.items()})
    if isinstance(value, list):
        return [deep_copy(item) for item in value]  # type: ignore[return-value]
    return value
