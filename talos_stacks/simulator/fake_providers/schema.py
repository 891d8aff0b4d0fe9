"""Resource schemas, and the validation of properties against them.

The ``sdk`` module reads the schemas from an installed SDK.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Secret, Value


@dataclass(frozen=True)
class Scalar:
    """A ``string``, ``boolean``, ``integer``, ``number`` or ``any``."""

    name: str


@dataclass(frozen=True)
class ListOf:
    item: Type


@dataclass(frozen=True)
class MapOf:
    """An object with arbitrary keys and values of one type."""

    item: Type


@dataclass(frozen=True)
class ObjectOf:
    """An object with declared properties."""

    name: str
    properties: Mapping[str, Property] = field(hash=False)


Type = Scalar | ListOf | MapOf | ObjectOf


@dataclass(frozen=True)
class Property:
    """One property; ``secret`` is the provider schema's flag."""

    name: str
    type: Type
    required: bool = False
    secret: bool = False


@dataclass(frozen=True)
class ResourceSchema:
    """A resource: ``inputs`` are what a program may set, ``outputs`` what the state holds."""

    token: str
    inputs: Mapping[str, Property] = field(hash=False)
    outputs: Mapping[str, Property] = field(hash=False)


@dataclass(frozen=True)
class Failure:
    """A validation error for one property. ``reason`` never contains a value that could be secret."""

    property: str
    reason: str


def check_properties(properties: Mapping[str, Property], values: Mapping[str, Value]) -> list[Failure]:
    """Return all errors in ``values``: unknown properties, missing required ones and wrong types."""
    return list(_check_object(properties, values, ""))


def _check_object(properties: Mapping[str, Property], values: Mapping[str, Value], path: str) -> Iterator[Failure]:
    for name in values:
        if name not in properties:
            known = ", ".join(sorted(properties)) or "none"
            yield Failure(_join(path, name), f"unknown property {_join(path, name)}; valid properties: {known}")
    for name, declared in properties.items():
        value = values.get(name)
        if value is not None:
            yield from _check_value(declared.type, value, _join(path, name))
        elif declared.required:
            yield Failure(_join(path, name), f"missing required property {_join(path, name)}")


def _check_value(declared: Type, value: Value, path: str) -> Iterator[Failure]:
    if value is UNKNOWN:
        return
    if isinstance(declared, Scalar):
        if not _has_type(declared.name, value):
            yield Failure(path, f"{path} must be of type {declared.name}, not {_type_name(value)}")
    elif isinstance(declared, ListOf):
        if not isinstance(value, list):
            yield Failure(path, f"{path} must be a list, not {_type_name(value)}")
            return
        for index, item in enumerate(value):
            yield from _check_value(declared.item, item, f"{path}[{index}]")
    elif not isinstance(value, dict):
        yield Failure(path, f"{path} must be an object, not {_type_name(value)}")
    elif isinstance(declared, MapOf):
        for key, item in value.items():
            yield from _check_value(declared.item, item, f"{path}.{key}")
    else:
        yield from _check_object(declared.properties, value, path)


def _has_type(name: str, value: Value) -> bool:
    if name == "any":
        return True
    if name == "string":
        return isinstance(value, str)
    if name == "boolean":
        return isinstance(value, bool)
    if isinstance(value, bool):
        return False
    return isinstance(value, int) if name == "integer" else isinstance(value, int | float)


def _type_name(value: Value) -> str:
    if value is None:
        return "null"
    names = {str: "string", bool: "boolean", int: "integer", float: "number", list: "a list", dict: "an object"}
    return names.get(type(value), "unknown")


def _join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def mark_secrets(properties: Mapping[str, Property], values: Mapping[str, Value]) -> Properties:
    """Return ``values`` with the known values that the schema flags as secret wrapped in Secret, recursively."""
    return {name: _mark(properties.get(name), value) for name, value in values.items()}


def _mark(declared: Property | None, value: Value) -> Value:
    if declared is None or value is None or value is UNKNOWN:
        return value
    if declared.secret:
        return Secret(value)
    return _mark_nested(declared.type, value)


def _mark_nested(declared: Type, value: Value) -> Value:
    if isinstance(declared, ObjectOf) and isinstance(value, dict):
        return mark_secrets(declared.properties, value)
    if isinstance(declared, ListOf) and isinstance(value, list):
        return [_mark_nested(declared.item, item) for item in value]
    if isinstance(declared, MapOf) and isinstance(value, dict):
        return {key: _mark_nested(declared.item, item) for key, item in value.items()}
    return value
