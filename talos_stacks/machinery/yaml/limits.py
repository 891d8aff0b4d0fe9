"""Limit the nesting depth of YAML documents, and their size after alias expansion."""

from itertools import chain

from yaml.nodes import Node, ScalarNode, SequenceNode

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.problems import ConfigProblem

MAX_DEPTH = 100
# The maximum size of a document after its aliases are expanded.
MAX_NODES = 100_000


def line(node: Node) -> int:
    """Return the line of a node, starting at 1."""
    number: int = node.start_mark.line
    return number + 1


def node_error(node: Node, message: str) -> ConfigError:
    """Return an error at the line of a node."""
    return ConfigError(ConfigProblem(message, line=line(node)))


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
