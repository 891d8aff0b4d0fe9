"""Load YAML as Talos does: YAML 1.2 plus some 1.1 number formats, with line numbers and without duplicate keys.

Nodes are PyYAML's ``ScalarNode``, ``MappingNode`` and ``SequenceNode``, parsed by libyaml if it is available. A plain
scalar is tagged PLAIN and resolved later by its target field, so 1.10 stays "1.10" in a string field. An alias is a
copy of the node that it refers to, and ``alias_of`` returns its anchor name.
"""

from collections.abc import Callable
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from talos_stacks.findings import Path
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.values import NonStringKeyMap
from talos_stacks.machinery.yaml.composer import alias_of, compose
from talos_stacks.machinery.yaml.emit import Verbatim, format_scalar
from talos_stacks.machinery.yaml.resolve import PLAIN, is_null, line, node_error, resolve_scalar, scalar_value, text_of


def duplicate_keys(node: MappingNode, path: Path = ()) -> list[ConfigProblem]:
    """Return a problem for each duplicate key in the mapping at ``path``."""
    first_lines: dict[tuple[str, str], int] = {}
    problems = []
    for key, _ in node.value:
        alias = alias_of(key)
        name = alias or (key.value if isinstance(key, ScalarNode) else "")
        kind = "alias" if alias else key.id
        if (kind, name) in first_lines:
            message = f'the key "{name}" is already defined at line {first_lines[kind, name]}'
            problems.append(ConfigProblem(message, (*path, name), line(key)))
        else:
            first_lines[kind, name] = line(key)
    return problems


def is_merge(key: Node) -> bool:
    return isinstance(key, ScalarNode) and key.value == "<<" and key.tag == PLAIN and not alias_of(key)


def value_of(node: Node) -> Any:
    """Convert a node to a plain Python value. A map with a non-string key becomes a ``NonStringKeyMap``."""
    if isinstance(node, ScalarNode):
        return scalar_value(node)
    if isinstance(node, SequenceNode):
        return [value_of(item) for item in node.value]
    if not isinstance(node, MappingNode):
        raise node_error(node, "a node of an unknown kind")
    tags: set[str] = set()
    result = _convert_map(node, lambda key: _convert_key(key, tags))
    return result if tags <= {"str"} else NonStringKeyMap(result)


def map_of(node: MappingNode) -> dict[str, Any]:
    """Convert a map, treating every key as a string. Entries with a null key are dropped."""
    return _convert_map(node, lambda key: None if is_null(key) else text_of(key))


def _convert_map(node: MappingNode, name_of: Callable[[ScalarNode], str | None]) -> dict[str, Any]:
    if problems := duplicate_keys(node):
        raise ConfigError(*problems)
    result: dict[str, Any] = {}
    merged: Node | None = None
    for key, value in node.value:
        if not isinstance(key, ScalarNode):
            raise node_error(key, "a key must be a single value")
        if is_merge(key):
            merged = value
        elif (name := name_of(key)) is not None:
            result[name] = value_of(value)
    for part in _merge_sources(merged):
        for inner, value in value_of(part).items():
            result.setdefault(inner, value)
    return result


def _convert_key(node: ScalarNode, tags: set[str]) -> str:
    tag, value = resolve_scalar(node)
    tags.add(tag)
    return value if isinstance(value, str) else Verbatim(format_scalar(value, ""))


def _merge_sources(node: Node | None) -> list[Node]:
    if node is None:
        return []
    parts = node.value if isinstance(node, SequenceNode) and not alias_of(node) else [node]
    for part in parts:
        if not isinstance(part, MappingNode):
            raise node_error(part, "the value of << must be a map")
    return list(parts)


def load(text: str) -> list[Any]:
    """Parse a text into one plain Python value per document."""
    return [value_of(node) for node in compose(text)]


def load_first(text: str) -> Any:
    """Parse a text, and return the value of its first document, or None if it has none."""
    return next(iter(load(text)), None)
