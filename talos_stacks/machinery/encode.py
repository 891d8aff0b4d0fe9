"""Prepare config values for serialization, with Talos's field order and the zero values that Talos writes."""

from collections.abc import Callable
from typing import Any

from talos_stacks.core.sharing import once_per_object
from talos_stacks.machinery.structure import ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.yaml.emit import Argument
from talos_stacks.machinery.yaml.key_order import in_go_order, with_sorted_keys


def encode(kind: Struct, value: dict[str, Any], release: Release) -> dict[str, Any]:
    """Return the values of a struct as Talos serializes them."""
    return _encode_fields(kind, value, release, _encode_value)


def encode_shared(kind: Struct, value: dict[str, Any], release: Release) -> dict[str, Any]:
    """Encode a v1alpha1 document. A value under ``machine`` or ``cluster`` that configs share is encoded once."""
    return _encode_fields(kind, value, release, _encode_top_level)


def _encode_top_level(kind: Type, value: Any, release: Release) -> Any:
    if isinstance(kind, Struct) and value is not None:
        return _encode_fields(kind, value, release, _encode_once)
    return _encode_value(kind, value, release)


def _encode_fields(
    kind: Struct, value: dict[str, Any], release: Release, encode_value: Callable[..., Any]
) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for name, field in kind.at(release).items():
        if name not in value:
            if field.always_written:
                result[name] = None if field.optional else _zero_value(field.type, release)
        else:
            written = encode_value(field.type, value[name], release=release)
            if field.always_written or field.optional or not _is_empty(written):
                result[name] = written
    return result


def _is_empty(written: Any) -> bool:
    return written in ({}, [], "", 0) and not isinstance(written, bool)


def _zero_value(kind: Type, release: Release) -> Any:
    if isinstance(kind, Scalar):
        zero = kind.kind.zero
        written = kind.kind.serialize
        return written(zero) if written else zero
    if isinstance(kind, ListOf):
        return []
    return encode(kind, {}, release) if isinstance(kind, Struct) else {}


def _encode_value(kind: Type, value: Any, release: Release) -> Any:
    if value is None:
        return None
    if isinstance(kind, Struct):
        return {} if _is_omitted(kind, value) else encode(kind, value, release)
    if isinstance(kind, Scalar):
        if kind.name == "arg":
            return _encode_argument(value)
        written = kind.kind.serialize
        return written(value) if written else value
    if isinstance(kind, ListOf):
        return [_encode_value(kind.item, item, release) for item in value]
    if isinstance(kind, MapOf):
        return {key: _encode_value(kind.item, value[key], release) for key in in_go_order(value)}
    return with_sorted_keys(value)


_encode_once = once_per_object(_encode_value)


def _encode_argument(value: str | list[str]) -> Any:
    if isinstance(value, list):
        return [Argument(item) for item in value]
    return Argument(value) if value else None


def _is_omitted(kind: Struct, value: dict[str, Any]) -> bool:
    """Return whether Talos omits a struct regardless of its other fields."""
    return kind.name == "EncryptionSpec" and not value.get("provider") and not value.get("keys")
