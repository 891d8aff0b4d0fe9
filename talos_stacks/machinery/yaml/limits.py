"""Limit the nesting depth of YAML documents, and their size after alias expansion."""

from functools import lru_cache
from itertools import chain, islice
from typing import Any

import yaml
from yaml.nodes import Node, ScalarNode, SequenceNode

from talos_stacks.core.limits import DEPTH, YAML_ENTRIES
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.problems import ConfigProblem

MAX_DEPTH = DEPTH
# The maximum size of a document after its aliases are expanded.
MAX_NODES = 100_000
_ENTRY_TOKENS = (yaml.ValueToken, yaml.BlockEntryToken, yaml.FlowEntryToken, yaml.DocumentStartToken)


def line(node: Node) -> int:
    """Return the line of a node, starting at 1."""
    number: int = node.start_mark.line
    return number + 1


def node_error(node: Node, message: str) -> ConfigError:
    """Return an error at the line of a node."""
    return ConfigError(ConfigProblem(message, line=line(node)))


def check_entries(text: str, loader: Any) -> None:
    """Reject a text with too many entries, before any node is built."""
    if len(text) > YAML_ENTRIES and _has_too_many_entries(text, loader):
        raise ConfigError(f"it exceeds the limit of {YAML_ENTRIES:,} keys and list items")


@lru_cache(maxsize=8)
def _has_too_many_entries(text: str, loader: Any) -> bool:
    if sum(map(text.count, ":-,")) <= YAML_ENTRIES:
        return False
    entries = (token for token in yaml.scan(text, loader) if isinstance(token, _ENTRY_TOKENS))
    try:
        return any(islice(entries, YAML_ENTRIES, None))
    except (yaml.YAMLError, UnicodeEncodeError):  # the parser reports these
        return False


def check_depth(document: Node) -> None:
    """Reject a document that is nested deeper than any real config. This also rejects recursive aliases."""
    level = [document]
    for depth in range(MAX_DEPTH + 2):
        # A node that several aliases refer to is visited once per level.
        inner = {id(node.value): node for node in level if not isinstance(node, ScalarNode)}
        if not inner:
            return
        if depth > MAX_DEPTH:
            raise node_error(next(iter(inner.values())), "the document is nested too deeply")
        level = [child for node in inner.values() for child in _children(node)]


def _children(node: Node) -> list[Node]:
    return node.value if isinstance(node, SequenceNode) else list(chain.from_iterable(node.value))


def check_size(node: Node, sizes: dict[int, int]) -> int:
    """Return the number of nodes after alias expansion. Raises ConfigError if it exceeds the limit."""
    if isinstance(node, ScalarNode):
        return 1
    if id(node.value) in sizes:
        return sizes[id(node.value)]
    size = 1 + sum(check_size(part, sizes) for part in _children(node))
    if size > MAX_NODES:
        raise node_error(node, "the document is too large after expanding its aliases")
    sizes[id(node.value)] = size
    return size
