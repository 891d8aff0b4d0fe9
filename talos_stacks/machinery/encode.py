"""Prepare config values for serialization, with Talos's order of fields and keys, and the zero values it writes."""

from collections.abc import Callable
from functools import cmp_to_key, lru_cache
from typing import Any

from talos_stacks.core.trees import once_per_object
from talos_stacks.machinery.structure import ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.yaml.emit import Argument, Verbatim
from talos_stacks.machinery.yaml.resolve import resolve_plain

# The order of keys of different types.
_RANKS = {"bool": 0, "int": 1, "float": 2, "null": 3, "str": 4, "timestamp": 5}


def with_sorted_keys(value: Any) -> Any:
    """Return a copy of a value in which every mapping has the order of a Go map."""
    if isinstance(value, dict):
        return {key: with_sorted_keys(value[key]) for key in _in_go_order(tuple(value))}
    return [with_sorted_keys(item) for item in value] if isinstance(value, list) else value


@lru_cache(maxsize=1024)
def _in_go_order(keys: tuple[str, ...]) -> tuple[str, ...]:
    """Return map keys in the order in which Talos writes them."""
    return tuple(sorted(keys, key=cmp_to_key(_compare_keys)))


def _compare_keys(left: str, right: str) -> int:
    if not isinstance(left, Verbatim) and not isinstance(right, Verbatim):
        return -1 if _is_before(left, right) else 1
    kinds, numbers = zip(*(_number(key) for key in (left, right)), strict=True)
    if None not in numbers and numbers[0] != numbers[1]:
        return -1 if numbers[0] < numbers[1] else 1
    return _RANKS[kinds[0]] - _RANKS[kinds[1]]


def _number(key: str) -> tuple[str, float | None]:
    kind, value = resolve_plain(str(key)) if isinstance(key, Verbatim) else ("str", key)
    return kind, float(value) if kind in ("bool", "int", "float") else None


def _is_before(left: str, right: str) -> bool:
    index = next((index for index, (a, b) in enumerate(zip(left, right, strict=False)) if a != b), None)
    if index is None:
        return len(left) < len(right)
    a, b = left[index], right[index]
    in_digits = index > 0 and left[index - 1].isdecimal()
    if a.isalpha() and b.isalpha():
        return a < b
    if a.isalpha() or b.isalpha():
        return a.isalpha() if in_digits else b.isalpha()
    first, second = _digits(left, index), _digits(right, index)
    leading_digit = "1" if "0" in (a, b) and _has_number_before(left, index) else ""
    numbers = int(leading_digit + first or 0), int(leading_digit + second or 0)
    if numbers[0] != numbers[1]:
        return numbers[0] < numbers[1]
    return len(first) < len(second) if len(first) != len(second) else a < b


def _digits(text: str, index: int) -> str:
    end = index
    while end < len(text) and text[end].isdecimal():
        end += 1
    return text[index:end]


def _has_number_before(text: str, index: int) -> bool:
    """Return whether the digits directly before an index include a nonzero digit."""
    start = index
    while start > 0 and text[start - 1].isdecimal():
        start -= 1
    return text[start:index].strip("0") != ""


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
        if kind.name == "container.ContainerDependency" and "condition" not in value:
            return value.get("name", "")
        return {} if _is_omitted(kind, value) else encode(kind, value, release)
    if isinstance(kind, Scalar):
        if kind.name == "arg":
            return _encode_argument(value)
        written = kind.kind.serialize
        return written(value) if written else value
    if isinstance(kind, ListOf):
        return [_encode_value(kind.item, item, release) for item in value]
    if isinstance(kind, MapOf):
        return {key: _encode_value(kind.item, value[key], release) for key in _in_go_order(tuple(value))}
    return with_sorted_keys(value)


_encode_once = once_per_object(_encode_value)


def _encode_argument(value: str | list[str]) -> Any:
    if isinstance(value, list):
        return [Argument(item) for item in value]
    return Argument(value) if value else None


def _is_omitted(kind: Struct, value: dict[str, Any]) -> bool:
    """Return whether Talos omits a struct regardless of its other fields."""
    return kind.name == "EncryptionSpec" and not value.get("provider") and not value.get("keys")
