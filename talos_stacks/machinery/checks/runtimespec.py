"""Checks of what is laid over the specification of every container: Talos writes it as JSON and reads that strictly."""

from collections.abc import Iterator
from math import isfinite
from typing import Any

from talos_stacks.findings import Path, written
from talos_stacks.machinery.checks.problems import Problems
from talos_stacks.machinery.structure import STRUCTS, Anything, ListOf, MapOf, Scalar, Struct, Type
from talos_stacks.machinery.values import GeneralMap

_SPEC = STRUCTS["specs.Spec"]
_ANYTHING = Anything()


def check_runtime_spec(overrides: Any, problems: Problems) -> None:
    """Refuse what JSON cannot hold, and what is of another type than in the specification."""
    for path, wanted in _misfits(overrides, _SPEC, ()):
        problems.error(written(path), f"must be {wanted}", *path)


def _misfits(value: Any, kind: Type, path: Path) -> Iterator[tuple[Path, str]]:
    """Return the places that hold something else than they must, each with what that is."""
    if wanted := _wanted(value, kind):
        yield path, wanted
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _misfits(item, _type_of(key, kind), (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _misfits(item, kind.item if isinstance(kind, ListOf) else _ANYTHING, (*path, index))


def _type_of(key: str, kind: Type) -> Type:
    """Return the type of what stands under a key, which JSON's reader finds in capitals too."""
    if isinstance(kind, Struct):
        return next((field.type for field in kind.fields if field.name.lower() == key.lower()), _ANYTHING)
    return kind.item if isinstance(kind, MapOf) else _ANYTHING


def _wanted(value: Any, kind: Type) -> str:
    """Return what must stand in the place of a value, or nothing where that can stay."""
    if isinstance(value, GeneralMap):
        return "a map whose keys are text"
    if isinstance(value, float) and not isfinite(value):
        return "a number that JSON has"
    if value is None or isinstance(kind, Anything):
        return ""
    if isinstance(kind, ListOf):
        return "" if isinstance(value, list) else "a list"
    if not isinstance(kind, Scalar):
        return "" if isinstance(value, dict) else "a map"
    if kind.name == "string":
        return "" if isinstance(value, str) else "text"
    if kind.name == "bool":
        return "" if isinstance(value, bool) else "true or false"
    return "" if _is_in_range(value, kind.name) else "a whole number in its range"


def _is_in_range(value: Any, name: str) -> bool:
    """Tell whether a value is a number that a type such as `int` or `uint32` holds."""
    bits = int(name.lstrip("uint") or 64)
    low, high = (0, 2**bits) if name.startswith("u") else (-(2 ** (bits - 1)), 2 ** (bits - 1))
    return isinstance(value, int | float) and not isinstance(value, bool) and value % 1 == 0 and low <= value < high
