"""Merge a patch into a config field by field, following Talos's strategic merge rules.

An omitted or zero value changes nothing, unless the field is optional (``?``) or a boolean. Lists are appended and
maps are merged. CEL expressions and byte sizes are always overwritten, even if the patch omits them from a struct that
it touches, so a ``provisioning`` block can lose them. The result shares no objects with the patch.
"""

from typing import Any

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.strictness import can_merge
from talos_stacks.machinery.structure import Field, ListOf, MapOf, Release, Scalar, Struct
from talos_stacks.machinery.urls import Url, parse_go_url
from talos_stacks.machinery.values import deep_copy


def merge(kind: Struct, left: dict[str, Any], right: dict[str, Any], release: Release, path: str = "") -> None:
    """Merge ``right`` into ``left``, both of type ``kind``. Raises ConfigError if Talos cannot merge them."""
    for name, field in kind.at(release).items():
        if isinstance(field.type, Scalar) and not field.optional and not can_merge(release, field.type.name):
            raise ConfigError(f"{path or kind.name}: {name} cannot be merged; define the whole section in one patch")
        if name in right:
            _merge_field(field, left, right[name], release, f"{path}.{name}" if path else name)
        elif name in left and not field.optional:
            _merge_omitted(field, left, release, path)


def _merge_omitted(field: Field, left: dict[str, Any], release: Release, path: str) -> None:
    kind = field.type
    if isinstance(kind, Scalar) and kind.kind.always_overwritten:
        del left[field.name]
    elif isinstance(kind, Struct) and _has_overwritten_fields(kind, release):
        merge(kind, left[field.name], {}, release, f"{path}.{field.name}" if path else field.name)
        if not left[field.name]:
            del left[field.name]


def _has_overwritten_fields(kind: Struct, release: Release) -> bool:
    return any(
        (isinstance(field.type, Scalar) and field.type.kind.always_overwritten)
        or (isinstance(field.type, Struct) and not field.optional and _has_overwritten_fields(field.type, release))
        for field in kind.at(release).values()
    )


def _merge_field(field: Field, left: dict[str, Any], value: Any, release: Release, path: str) -> None:
    kind, name = field.type, field.name
    if isinstance(kind, ListOf) and kind.key and value:
        _merge_list(kind, left.setdefault(name, []), value, release, path)
    elif field.replaces or name not in left:
        left[name] = deep_copy(value)
    elif isinstance(kind, Scalar):
        left[name] = _merge_scalar(kind, left[name], value, release, path)
    elif isinstance(kind, Struct):
        merge(kind, left[name], value, release, path)
    elif isinstance(kind, ListOf):
        _merge_list(kind, left[name], value, release, path)
    elif isinstance(kind, MapOf):
        _merge_map(kind, left[name], value, release, path)
    else:
        _merge_any(left[name], value, path)


def _merge_scalar(kind: Scalar, left: Any, right: Any, release: Release, path: str) -> Any:
    if not can_merge(release, kind.name):
        raise ConfigError(f"{path}: a later patch cannot change this value; set it in only one patch")
    if kind.name == "url":
        return _merge_url(parse_go_url(left), parse_go_url(right), path)
    if kind.name == "size" and "%" in right and "%" not in left:
        return left
    return right


def _merge_url(left: Url, right: Url, path: str) -> str:
    if left.user and right.user:
        raise ConfigError(f"{path}: a later patch cannot change the user in this URL")
    return left.merged(right).text


def _merge_list(kind: ListOf, left: list[Any], right: list[Any], release: Release, path: str) -> None:
    if not kind.key:
        left.extend(deep_copy(right))
        return
    # A replacing item is matched only against the original items. If several have the same key, the last one wins.
    indexes = {item.get(kind.key): index for index, item in enumerate(left)} if kind.replaces else {}
    for item in right:
        if kind.replaces:
            index = indexes.get(item.get(kind.key), len(left))
            left[index : index + 1] = [deep_copy(item)]
            continue
        if item is None or None in left:
            raise ConfigError(f"{path}: an empty entry cannot be merged")
        existing = next((other for other in left if is_same_item(kind.key.split("|"), other, item)), None)
        if existing is None:
            left.append(deep_copy(item))
        elif isinstance(kind.item, Struct):
            merge(kind.item, existing, item, release, path)


def is_same_item(keys: list[str], left: dict[str, Any], right: dict[str, Any]) -> bool:
    """Compare items by the first key that ``right`` sets. With a single key, items that both lack it also match."""
    if len(keys) == 1:
        return bool(left.get(keys[0]) == right.get(keys[0]))
    first = next((key for key in keys if right.get(key) is not None), None)
    if first is None or (isinstance(right[first], dict) and "physical" in right[first]):
        # Talos compares the `physical` pointers instead of their values, so such a selector never matches.
        return False
    return bool(left.get(first) == right[first])


def _merge_map(kind: MapOf, left: dict[str, Any], right: dict[str, Any], release: Release, path: str) -> None:
    for key, value in right.items():
        old = left.get(key)
        if kind.overrides or old is None:
            left[key] = deep_copy(value)
        elif isinstance(kind.item, Struct):
            if value is not None:
                merge(kind.item, old, value, release, f"{path}.{key}")
        elif isinstance(kind.item, Scalar) and (value or isinstance(value, bool)):
            left[key] = value


def _merge_any(left: dict[str, Any], right: dict[str, Any], path: str) -> None:
    for key, value in right.items():
        old = left.get(key)
        if old is None:
            left[key] = deep_copy(value)
        elif type(old) is not type(value):
            raise ConfigError(f"{path}.{key}: a patch cannot change the type of this value")
        elif isinstance(value, dict):
            _merge_any(old, value, f"{path}.{key}")
        elif isinstance(value, list):
            old.extend(deep_copy(value))
        elif value or isinstance(value, bool):
            left[key] = value
