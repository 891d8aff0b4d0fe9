"""Merge a patch into a config field by field, following Talos's strategic merge rules.

An omitted or zero value changes nothing, unless the field is optional (``?``) or a boolean. Lists are appended and
maps are merged. Before ``keeps_omitted_values``, CEL expressions and byte sizes are always overwritten, even if the
patch omits them from a struct that it touches, so a ``provisioning`` block can lose them.

``merge_shared`` never modifies nested values. Its result shares them with both inputs, and nodes that merge the same
values get the same result object.
"""

from copy import copy
from typing import Any

from talos_stacks.core.trees import once_per_object
from talos_stacks.machinery.decode import can_merge
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.go_formats import Url, parse_go_url
from talos_stacks.machinery.releases.talos_features import keeps_omitted_values, replaces_sizes, resets_omitted_booleans
from talos_stacks.machinery.structure import Field, ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.values import deep_copy


def merge(kind: Struct, left: dict[str, Any], right: dict[str, Any], release: Release, path: str = "") -> None:
    """Merge as ``merge_shared`` does, but share no objects, so that the caller may modify both sides afterward."""
    merged = deep_copy(_merged_struct(kind, deep_copy(left), deep_copy(right), release, path))
    left.clear()
    left.update(merged)


def merge_shared(kind: Struct, left: dict[str, Any], right: dict[str, Any], release: Release, path: str = "") -> None:
    """Merge ``right`` into ``left``, both of type ``kind``. Raises ConfigError if Talos cannot merge them."""
    unmergeable, overwritten = _special_fields(kind, release=release)
    fields = kind.at(release)
    for name in filter({*right, *unmergeable, *overwritten}.__contains__, fields):
        if name in unmergeable:
            raise ConfigError(f"{path or kind.name}: {name} cannot be merged; define the whole section in one patch")
        if name in right:
            _merge_field(fields[name], left, right[name], release, f"{path}.{name}" if path else name)
        elif name in left:
            _merge_omitted(fields[name], left, release, f"{path}.{name}" if path else name)


@once_per_object
def _special_fields(kind: Struct, *, release: Release) -> tuple[set[str], set[str]]:
    """Return the fields that make every merge of a struct fail, and those that a patch changes by omitting them."""
    required = {name: field.type for name, field in kind.at(release).items() if not field.optional}
    scalars = {name: item for name, item in required.items() if isinstance(item, Scalar)}
    unmergeable = {name for name, item in scalars.items() if not can_merge(release, item.name)}
    if keeps_omitted_values(release):
        booleans = {name for name, item in scalars.items() if item.name == "bool"}
        return unmergeable, booleans if resets_omitted_booleans(release) else set()
    overwritten = {name for name, item in scalars.items() if item.kind.always_overwritten}
    sections = {name: item for name, item in required.items() if isinstance(item, Struct)}
    return unmergeable, overwritten | {
        name for name, item in sections.items() if _has_overwritten_fields(item, release)
    }


def _merged_struct(kind: Struct, left: dict[str, Any], right: dict[str, Any], release: Release, path: str) -> Any:
    result = dict(left)
    merge_shared(kind, result, right, release, path)
    return result


def _merge_omitted(field: Field, left: dict[str, Any], release: Release, path: str) -> None:
    kind, name = field.type, field.name
    if isinstance(kind, Struct) and (remaining := _merged_struct(kind, left[name], {}, release, path)):
        left[name] = remaining
    else:
        del left[name]


def _has_overwritten_fields(kind: Struct, release: Release) -> bool:
    return any(
        (isinstance(field.type, Scalar) and field.type.kind.always_overwritten)
        or (isinstance(field.type, Struct) and not field.optional and _has_overwritten_fields(field.type, release))
        for field in kind.at(release).values()
    )


def _merge_field(field: Field, left: dict[str, Any], value: Any, release: Release, path: str) -> None:
    kind, name = field.type, field.name
    if isinstance(kind, ListOf) and kind.key and value:
        left[name] = _merged(kind, left.get(name, ()), value, release=release, path=path)
    elif field.replaces or name not in left:
        left[name] = value
    else:
        left[name] = _merged(kind, left[name], value, release=release, path=path)


@once_per_object
def _merged(kind: Type, left: Any, right: Any, *, release: Release, path: str) -> Any:
    if isinstance(kind, Scalar):
        return _merge_scalar(kind, left, right, release, path)
    if isinstance(kind, Struct):
        return _merged_struct(kind, left, right, release, path)
    if isinstance(kind, ListOf):
        return _merged_list(kind, left, right, release, path)
    if isinstance(kind, MapOf):
        return _merged_map(kind, left, right, release, path)
    return _merged_any(left, right, path)


def _merge_scalar(kind: Scalar, left: Any, right: Any, release: Release, path: str) -> Any:
    if not can_merge(release, kind.name):
        raise ConfigError(f"{path}: a later patch cannot change this value; set it in only one patch")
    if kind.name == "url":
        return _merge_url(parse_go_url(left), parse_go_url(right), path)
    if kind.name == "size" and "%" in right and "%" not in left and not replaces_sizes(release):
        return left
    return right


def _merge_url(left: Url, right: Url, path: str) -> str:
    if left.user and right.user:
        raise ConfigError(f"{path}: a later patch cannot change the user in this URL")
    return left.merged(right).text


def _merged_list(kind: ListOf, left: list[Any], right: list[Any], release: Release, path: str) -> list[Any]:
    if not kind.key:
        return [*left, *right]
    result, keys = list(left), kind.key.split("|")
    # A replacing item is matched only against the original items. If several have the same key, the last one wins.
    indexes = {item.get(kind.key): index for index, item in enumerate(left)} if kind.replaces else {}
    for item in right:
        if kind.replaces:
            index = indexes.get(item.get(kind.key), len(result))
            result[index : index + 1] = [item]
            continue
        if item is None or None in result:
            raise ConfigError(f"{path}: an empty entry cannot be merged")
        match = next((index for index, other in enumerate(result) if is_same_item(keys, other, item)), None)
        if match is None:
            result.append(item)
        elif isinstance(kind.item, Struct):
            result[match] = _merged_struct(kind.item, result[match], item, release, path)
    return result


def is_same_item(keys: list[str], left: dict[str, Any], right: dict[str, Any]) -> bool:
    """Compare items by the first key that ``right`` sets. With a single key, items that both lack it also match."""
    if len(keys) == 1:
        return bool(left.get(keys[0]) == right.get(keys[0]))
    first = next((key for key in keys if right.get(key) is not None), None)
    if first is None or (isinstance(right[first], dict) and "physical" in right[first]):
        # Talos compares the `physical` pointers instead of their values, so such a selector never matches.
        return False
    return bool(left.get(first) == right[first])


def _merged_map(kind: MapOf, left: dict[str, Any], right: dict[str, Any], release: Release, path: str) -> Any:
    result = dict(left)
    for key, value in right.items():
        old = left.get(key)
        if kind.overrides or old is None:
            result[key] = value
        elif isinstance(kind.item, Struct):
            if value is not None:
                result[key] = _merged_struct(kind.item, old, value, release, f"{path}.{key}")
        elif isinstance(kind.item, Scalar) and (value or isinstance(value, bool)):
            result[key] = value
    return result


def _merged_any(left: dict[str, Any], right: dict[str, Any], path: str) -> dict[str, Any]:
    result = copy(left)  # keeps the type of a NonStringKeyMap
    for key, value in right.items():
        old = left.get(key)
        if old is None:
            result[key] = value
        elif type(old) is not type(value):
            raise ConfigError(f"{path}.{key}: a patch cannot change the type of this value")
        elif isinstance(value, dict):
            result[key] = _merged_any(old, value, f"{path}.{key}")
        elif isinstance(value, list):
            result[key] = [*old, *value]
        elif value or isinstance(value, bool):
            result[key] = value
    return result
