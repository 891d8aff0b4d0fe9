"""Check the types of the values that an import reads from another tool's JSON or YAML, with pydantic."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from types import GenericAlias
from typing import Any

from pydantic import ConfigDict, TypeAdapter, ValidationError, create_model

from talos_stacks.findings import Path

Shape = Any
"""A type that pydantic can validate."""
_CONFIG = ConfigDict(strict=True, defer_build=True)  # most commands validate none of the shapes
_PROBLEMS = {"string_type": "is not a string", "int_type": "is not a number", "list_type": "is not a list"}


@dataclass(frozen=True)
class Required:
    """Marks a key of a ``record`` that must have a value."""

    shape: Shape


def record(**keys: Shape) -> Shape:
    """Return the model of a map, whose other keys are ignored. An optional value may be null, unless it is a number."""
    fields: dict[str, Any] = {}
    for key, shape in keys.items():
        if isinstance(shape, Required):
            fields[key] = shape.shape, ...
        else:
            fields[key] = shape if shape is int else shape | None, None
    return create_model("Record", __config__=_CONFIG, **fields)


def list_of(shape: Shape) -> Shape:
    """Return ``list[shape]``, which a type checker accepts only for a class with a name."""
    return GenericAlias(list, shape)


def shape_errors(value: object, shape: Shape) -> Iterator[tuple[Path, str]]:
    """Yield the path and the problem of each value that does not have its shape. No value is quoted."""
    try:
        _adapter(shape).validate_python(value)
    except ValidationError as error:
        for problem in error.errors():
            path = problem["loc"]
            is_null_key = problem["input"] is None and path and isinstance(path[-1], str)
            if problem["type"] == "missing" or (is_null_key and problem["type"] != "int_type"):
                yield path, "is missing"
            else:
                yield path, _PROBLEMS.get(problem["type"], "is not a map")


@cache
def _adapter(shape: Shape) -> TypeAdapter[Any]:
    return TypeAdapter(shape)
