"""Walk and copy nested dicts and lists, such as parsed YAML or JSON, and reuse the work on their shared parts."""

from collections.abc import Callable, Iterable, Iterator
from functools import reduce, wraps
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


def find_value(tree: Any, *keys: str) -> Any:
    """Return the value under some keys of nested dicts, or None if one is missing."""
    for key in keys:
        tree = tree.get(key) if isinstance(tree, dict) else None
    return tree


def put(tree: Any, path: tuple[Any, ...], value: object) -> None:
    value_at(tree, path[:-1])[path[-1]] = value


def values_under(key: str, value: Any) -> Iterator[Any]:
    return (item[key] for _, item in walk(value) if isinstance(item, dict) and key in item)


def map_strings(convert: Callable[[str], Any], value: Any, *, keys: bool = False) -> Any:
    """Return a copy in which every string is converted. With ``keys``, so is every key."""
    if isinstance(value, dict):
        return {convert(key) if keys else key: map_strings(convert, item, keys=keys) for key, item in value.items()}
    if isinstance(value, list):
        return [map_strings(convert, item, keys=keys) for item in value]
    return convert(value) if isinstance(value, str) else value


def is_within(path: tuple[object, ...], *sections: tuple[object, ...]) -> bool:
    return any(path[: len(section)] == section for section in sections)


_MAX_RESULTS = 4096
"""Bounds the memory that the values of single nodes take. Shared results are computed again after a reset."""


def once_per_object[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Reuse the result of a pure function for identical positional arguments and equal keyword arguments.

    Nothing may modify the arguments or the result afterward.

    Most of a node's machine config is the same object as in the other nodes of its role, because patches are merged
    without copying what they leave unchanged. Comparing identities finds these parts without reading them.
    """
    results: dict[tuple[object, ...], tuple[T, object]] = {}

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        key = (*map(id, args), *kwargs.items())
        known = results.get(key)
        if known is None:
            if len(results) >= _MAX_RESULTS:
                results.clear()
            # The entry keeps the arguments alive, so that no other object can get their ids.
            known = results[key] = function(*args, **kwargs), args
        return known[0]

    return call
