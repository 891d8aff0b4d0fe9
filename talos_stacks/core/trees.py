"""Walk and copy nested dicts and lists, such as parsed YAML or JSON."""

from collections.abc import Callable, Iterable, Iterator
from functools import reduce
from operator import getitem
from typing import Any


def children(value: Any) -> Iterable[tuple[Any, Any]]:
    """Return the entries of a dict or a list, each with its key or index. Any other value has none."""
    if isinstance(value, dict):
        return value.items()
    return enumerate(value) if isinstance(value, list) else ()


def walk(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[tuple[Any, ...], Any]]:
    """Yield a value and then everything in it, each with its path."""
    yield path, value
    for key, child in children(value):
        yield from walk(child, (*path, key))


def value_at(tree: Any, path: tuple[Any, ...]) -> Any:
    """Return the value at a path that exists."""
    return reduce(getitem, path, tree)


def put(tree: Any, path: tuple[Any, ...], value: object) -> None:
    """Replace the value at a path."""
    value_at(tree, path[:-1])[path[-1]] = value


def values_under(key: str, value: Any) -> Iterator[Any]:
    """Yield the values that a key has at any depth."""
    return (item[key] for _, item in walk(value) if isinstance(item, dict) and key in item)


def map_strings(convert: Callable[[str], Any], value: Any, *, keys: bool = False) -> Any:
    """Return a copy in which every string is converted. With ``keys``, so is every key."""
    if isinstance(value, dict):
        return {convert(key) if keys else key: map_strings(convert, item, keys=keys) for key, item in value.items()}
    if isinstance(value, list):
        return [map_strings(convert, item, keys=keys) for item in value]
    return convert(value) if isinstance(value, str) else value


def is_within(path: tuple[object, ...], *sections: tuple[object, ...]) -> bool:
    """Return whether a path is one of the sections, or is inside one."""
    return any(path[: len(section)] == section for section in sections)
