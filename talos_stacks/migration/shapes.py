"""Check the types of the values that an import reads from another tool's JSON or YAML."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path

Shape = Any
"""``str``, ``int``, ``object`` for anything, a list of one shape, or a dict of shapes by key.

A key that ends in ``!`` is required, ``*`` stands for every key, and keys that are not listed are ignored.
An optional value may be null, unless it is a number.
"""
_NAMES = {str: "a string", int: "a number", list: "a list", dict: "a map"}


def shape_errors(value: object, shape: Shape, path: Path = ()) -> Iterator[tuple[Path, str]]:
    """Yield the path and the problem of each value that does not have its shape. No value is quoted."""
    kind = shape if isinstance(shape, type) else type(shape)
    if not isinstance(value, kind):
        yield path, f"is not {_NAMES[kind]}"
    elif isinstance(shape, list) and isinstance(value, list):
        for index, item in enumerate(value):
            yield from shape_errors(item, shape[0], (*path, index))
    elif isinstance(shape, dict) and isinstance(value, Mapping):
        for name, part in shape.items():
            for key in value if name == "*" else (name.removesuffix("!"),):
                if value.get(key) is not None or (part is int and key in value):
                    yield from shape_errors(value[key], part, (*path, key))
                elif name.endswith("!"):
                    yield (*path, key), "is missing"
