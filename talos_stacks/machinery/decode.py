"""Decode YAML nodes into config values, as strictly as Talos does.

The values are dicts, lists and scalars. Unset and zero values are omitted, except in fields where an empty value
differs from an absent one (see ``structure.notation``).
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from talos_stacks.findings import Path, format_path
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.releases.talos_features import (
    accepts_argument_lists,
    accepts_bare_zero_duration,
    allows_aliased_text,
    merges_addresses,
    rejects_merge_keys,
    rejects_null_items,
    rejects_unquoted_dates,
)
from talos_stacks.machinery.structure import AnyMap, ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.values import is_uncopyable
from talos_stacks.machinery.yaml.composer import alias_of
from talos_stacks.machinery.yaml.load import duplicate_keys, is_merge, map_of
from talos_stacks.machinery.yaml.resolve import is_null, line, resolve_scalar, text_of

UNSET: Any = None
# Free-form maps that Talos does not deep-copy before it patches a config.
_NOT_COPIED = frozenset(("baseRuntimeSpecOverrides", "webhook"))


def can_merge(release: Release, kind: str) -> bool:
    """Return whether a later patch can change a value of this scalar type."""
    return kind != "diskcondition" and (merges_addresses(release) or kind not in ("address", "addressport", "prefix"))


def _expected_by_release(release: Release, kind: str, node: ScalarNode) -> str:
    """Describe the expected value if this release rejects a scalar that other releases accept. Otherwise return ""."""
    if kind == "duration" and not accepts_bare_zero_duration(release) and resolve_scalar(node)[0] == "int":
        return "a duration such as 0s"
    if kind in ("string", "arg") and rejects_unquoted_dates(release) and resolve_scalar(node)[0] == "timestamp":
        return "a string: quote the date"
    return ""


@dataclass
class DecodeState:
    """The state of decoding one document.

    Attributes:
        release: The Talos release whose schema applies.
        alias_depth: How many aliases enclose the current node. Talos does not report unknown keys inside an alias.
        uncopyable: Whether Talos cannot deep-copy some value. It can then read the document but not patch it.
    """

    release: Release
    alias_depth: int = 0
    uncopyable: bool = False
    duplicates: list[ConfigProblem] = field(default_factory=list)
    type_errors: list[ConfigProblem] = field(default_factory=list)
    unknown_keys: list[ConfigProblem] = field(default_factory=list)

    def record_error(self, node: Node, path: Path, message: str) -> Any:
        """Record a value that cannot be decoded, and return UNSET as its replacement."""
        self.type_errors.append(ConfigProblem(message, path, line(node)))
        return UNSET

    def raise_problems(self) -> None:
        """Raise ConfigError for duplicate keys and wrong types or, if there are none, for unknown keys."""
        if problems := [*self.duplicates, *self.type_errors] or self.unknown_keys:
            raise ConfigError(*problems)


def decode(kind: Type, node: Node, path: Path, reading: DecodeState) -> Any:
    """Decode a node, dropping invalid parts, or return UNSET. Problems are recorded in ``reading``."""
    alias = alias_of(node)
    if alias and isinstance(kind, Scalar) and kind.kind.as_text and not allows_aliased_text(reading.release):
        return _type_error(node, path, f"a literal value: the alias *{alias} is not allowed here", reading)
    if isinstance(node, ScalarNode) and is_null(node):
        return UNSET
    reading.alias_depth += bool(alias)
    try:
        return _decode(kind, node, path, reading)
    except ConfigError as error:  # a value that does not match its tag
        return _record_error(error, path, reading)
    finally:
        reading.alias_depth -= bool(alias)


def _decode(kind: Type, node: Node, path: Path, reading: DecodeState) -> Any:
    if isinstance(kind, Struct):
        return _decode_struct(kind, node, path, reading)
    if isinstance(kind, Scalar):
        return _decode_scalar(kind, node, path, reading)
    if isinstance(kind, ListOf):
        return _decode_list(kind, node, path, reading)
    if isinstance(kind, MapOf):
        return _decode_map(kind, node, path, reading)
    return _decode_any(node, path, reading)


def _decode_struct(kind: Struct, node: Node, path: Path, reading: DecodeState) -> Any:
    fields = kind.at(reading.release)
    if isinstance(node, ScalarNode) and (short := next((field for field in fields.values() if field.shorthand), None)):
        text = _decode(short.type, node, path, reading)
        return {short.name: text} if text else {}
    if not isinstance(node, MappingNode):
        return _type_error(node, path, "a map", reading)
    result: dict[str, Any] = {}
    for key, item in _entries(node, path, reading):
        name = text_of(key)
        field = fields.get(name)
        if key.value not in fields and not reading.alias_depth:
            reading.unknown_keys.append(_unknown_key_problem(kind, key, key.value, path, reading))
        elif field is not None:
            value = decode(field.type, item, (*path, name), reading)
            if value is not UNSET and (field.optional or not _is_zero(field.type, value)):
                result.setdefault(name, value)
    return _trim_manifest(kind, result)


def _entries(node: MappingNode, path: Path, reading: DecodeState) -> Iterator[tuple[ScalarNode, Node]]:
    """Yield the entries of a map. Inside an alias, also yield the entries merged with ``<<``, after the others."""
    reading.duplicates.extend(duplicate_keys(node, path))
    merged: list[Node] = []
    for key, item in node.value:
        if not isinstance(key, ScalarNode) or (alias_of(key) and not reading.alias_depth):
            _type_error(key, path, "a map with string keys", reading)
        elif is_merge(key) and reading.alias_depth:
            merged.append(item)
        elif not (is_null(key) and reading.alias_depth):
            yield key, item
    for item in merged:
        for part in item.value if isinstance(item, SequenceNode) and not alias_of(item) else [item]:
            if isinstance(part, MappingNode):
                yield from _entries(part, path, reading)
            else:
                _type_error(part, (*path, "<<"), "a map", reading)


def _trim_manifest(kind: Struct, result: dict[str, Any]) -> dict[str, Any]:
    if kind.name == "ClusterInlineManifest" and "contents" in result:
        result["contents"] = result["contents"].lstrip("\t\n\v\f\r")
    return result


def _unknown_key_problem(kind: Struct, key: Node, name: str, path: Path, reading: DecodeState) -> ConfigProblem:
    other = [field for field in kind.fields if field.name == name]
    key_path = (*path, name)
    location = format_path(key_path)
    if other:
        support = (
            f"requires Talos {_format_minor(other[0].since)} or later"
            if reading.release < other[0].since
            else f"is supported only up to Talos {_format_minor(other[0].until)}"
        )
        return ConfigProblem(f"{location} {support}", key_path, line(key))
    return ConfigProblem(f"{location} is an unknown key", key_path, line(key))


def _format_minor(release: Release) -> str:
    return f"{release[0]}.{release[1]}"


def _is_zero(kind: Type, value: Any) -> bool:
    if isinstance(kind, Scalar):
        return bool(value == kind.kind.zero and type(value) is type(kind.kind.zero))
    return isinstance(kind, (Struct, AnyMap)) and not value


def _decode_scalar(kind: Scalar, node: Node, path: Path, reading: DecodeState) -> Any:
    if kind.name == "arg" and isinstance(node, SequenceNode):
        return _decode_arg_list(node, path, reading)
    if not isinstance(node, ScalarNode):
        return _type_error(node, path, "a single value", reading)
    if expected := _expected_by_release(reading.release, kind.name, node):
        return _type_error(node, path, expected, reading)
    try:
        return kind.kind.read(node)
    except ValueError as error:
        return _type_error(node, path, str(error), reading)


def _record_error(error: ConfigError, path: Path, reading: DecodeState) -> Any:
    reading.type_errors.extend(
        replace(problem, path=path, message=f"{format_path(path)}: {problem.message}") for problem in error.problems
    )
    return UNSET


def _decode_arg_list(node: SequenceNode, path: Path, reading: DecodeState) -> Any:
    if not accepts_argument_lists(reading.release):
        return _type_error(node, path, "a string", reading)
    return _decode_list(ListOf(Scalar("string")), node, path, reading)


def _decode_list(kind: ListOf, node: Node, path: Path, reading: DecodeState) -> Any:
    if not isinstance(node, SequenceNode):
        return _type_error(node, path, "a list", reading)
    result = []
    for index, item in enumerate(node.value):
        value = _decode_item(kind, item, (*path, index), reading)
        if value is not UNSET or kind.item_optional:
            result.append(value)
    return result


def _decode_item(kind: ListOf | MapOf, node: Node, path: Path, reading: DecodeState) -> Any:
    if kind.item_optional and rejects_null_items(reading.release) and isinstance(node, ScalarNode) and is_null(node):
        return reading.record_error(node, path, f"{format_path(path)} is empty")
    return decode(kind.item, node, path, reading)


def _decode_map(kind: MapOf, node: Node, path: Path, reading: DecodeState) -> Any:
    if not isinstance(node, MappingNode):
        return _type_error(node, path, "a map", reading)
    result: dict[str, Any] = {}
    merged: dict[str, Any] = {}
    for key, item in _entries(node, path, reading):
        if is_merge(key):
            merged = _decode_merge_key(kind, key, item, path, reading)
        elif is_null(key):  # Talos drops the entry, but still checks it for unknown keys
            dropped = DecodeState(reading.release)
            decode(kind.item, item, (*path, key.value), dropped)
            reading.unknown_keys.extend(dropped.unknown_keys)
        else:
            name = text_of(key)
            value = _decode_item(kind, item, (*path, name), reading)
            if value is UNSET and not kind.item_optional:
                value = kind.item.kind.zero if isinstance(kind.item, Scalar) else {}
            result.setdefault(name, value)
    return {**merged, **result} if merged else result


def _decode_merge_key(kind: MapOf, key: Node, item: Node, path: Path, reading: DecodeState) -> dict[str, Any]:
    """Return the entries that ``<<`` merges into a map. Talos supports this only for an alias, and only before 1.14."""
    if not isinstance(item, MappingNode):
        reading.record_error(key, path, f"{format_path(path)}.<< must be an alias of a map")
        return {}
    if item.value and not alias_of(item):
        reading.record_error(key, path, f"{format_path(path)}.<< must be an alias such as *name, not an inline map")
        return {}
    if rejects_merge_keys(reading.release):
        reading.record_error(key, path, f"{format_path(path)}.<< is not supported; list the entries explicitly")
    return decode(kind, item, path, reading) or {}


def _decode_any(node: Node, path: Path, reading: DecodeState) -> Any:
    if not isinstance(node, MappingNode):
        return _type_error(node, path, "a map", reading)
    if not reading.alias_depth and any(not isinstance(key, ScalarNode) or alias_of(key) for key, _ in node.value):
        return _type_error(node, path, "a map with string keys", reading)
    value = map_of(node)
    reading.uncopyable = reading.uncopyable or (path[-1] not in _NOT_COPIED and is_uncopyable(value))
    return value


def _type_error(node: Node, path: Path, expected: str, reading: DecodeState) -> Any:
    actual = (
        ", not a list" if isinstance(node, SequenceNode) else ", not a map" if isinstance(node, MappingNode) else ""
    )
    return reading.record_error(node, path, f"{format_path(path)} must be {expected}{actual}")
