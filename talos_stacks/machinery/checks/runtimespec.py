"""Validate overrides of the base OCI runtime spec. Talos encodes them as JSON and decodes the result strictly."""

from collections.abc import Iterator
from math import isfinite
from typing import Any

from talos_stacks.findings import Path, format_path
from talos_stacks.machinery.checks.problems import Problems
from talos_stacks.machinery.structure import STRUCTS, AnyMap, ListOf, MapOf, Scalar, Struct, Type
from talos_stacks.machinery.values import NonStringKeyMap

_SPEC = STRUCTS["specs.Spec"]
_ANYTHING = AnyMap()


def check_runtime_spec(overrides: Any, problems: Problems) -> None:
    """Reject values that JSON cannot represent, and values whose type differs from the OCI runtime spec."""
    for path, expected in _type_errors(overrides, _SPEC, ()):
        problems.error(format_path(path), f"must be {expected}", *path)


def _type_errors(value: Any, kind: Type, path: Path) -> Iterator[tuple[Path, str]]:
    """Yield the path and the expected type of each invalid value."""
    if expected := _expected_type(value, kind):
        yield path, expected
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _type_errors(item, _type_of(key, kind), (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _type_errors(item, kind.item if isinstance(kind, ListOf) else _ANYTHING, (*path, index))


def _type_of(key: str, kind: Type) -> Type:
    """Return the type of the value under a key. Go's JSON decoder matches keys case-insensitively."""
    if isinstance(kind, Struct):
        return next((field.type for field in kind.fields if field.name.lower() == key.lower()), _ANYTHING)
    return kind.item if isinstance(kind, MapOf) else _ANYTHING


def _expected_type(value: Any, kind: Type) -> str:
    """Describe the expected type, or return an empty string if the value is valid."""
    if isinstance(value, NonStringKeyMap):
        return "a map with string keys"
    if isinstance(value, float) and not isfinite(value):
        return "a finite number"
    if value is None or isinstance(kind, AnyMap):
        return ""
    if isinstance(kind, ListOf):
        return "" if isinstance(value, list) else "a list"
    if not isinstance(kind, Scalar):
        return "" if isinstance(value, dict) else "a map"
    if kind.name == "string":
        return "" if isinstance(value, str) else "a string"
    if kind.name == "bool":
        return "" if isinstance(value, bool) else "true or false"
    return "" if _is_in_range(value, kind.name) else "an integer within the field's range"


def _is_in_range(value: Any, name: str) -> bool:
    """Return whether a value fits a Go integer type such as ``int`` or ``uint32``."""
    bits = int(name.lstrip("uint") or 64)
    low, high = (0, 2**bits) if name.startswith("u") else (-(2 ** (bits - 1)), 2 ** (bits - 1))
    return isinstance(value, int | float) and not isinstance(value, bool) and value % 1 == 0 and low <= value < high
