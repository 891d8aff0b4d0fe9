"""Reuse a template's result for the next node, if everything that the template read about the node is the same.

A template can reach its node only through the variables ``node`` and ``facts``. Each use of one is recorded together
with the attributes that follow it, such as ``facts.site.nameservers``. Equal values lead the template down the same
path, to the same output.
"""

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import is_dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Any

from jinja2 import nodes
from jinja2.runtime import Undefined
from jinja2.visitor import NodeTransformer

from talos_stacks.topology.model import Model

READ = "node value"
"""The name of the filter that records a value. It contains a space, so templates cannot use it."""
_NODE_VARIABLES = ("node", "facts")
_SCALARS = frozenset((str, int, bool, IPv4Address, IPv6Address, IPv4Network, IPv6Network))
"""The types whose equal values also have the same text."""
_MAX_VARIANTS = 16
"""A template with more results probably has one for each node, so comparing would only cost time."""

type Names = tuple[str, ...]
"""A variable and the attributes that follow it."""
type Reads = list[tuple[Names, object]]

_reads: ContextVar[Reads] = ContextVar("reads")


class ReadRecorder(NodeTransformer):
    """Passes each value that a template takes from its node through the filter ``READ``."""

    def visit_Getattr(self, node: nodes.Getattr | nodes.Name) -> nodes.Node:  # noqa: N802
        names = _names(node)
        if not names:
            return self.generic_visit(node)
        return nodes.Filter(node, READ, [nodes.Const(names)], [], None, None, lineno=node.lineno)

    visit_Name = visit_Getattr  # noqa: N815

    def visit_Call(self, node: nodes.Call) -> nodes.Node:  # noqa: N802
        """A method can read all of its object, so that is the value to record."""
        self.generic_visit(node.node)
        node.args = [self.visit(argument) for argument in node.args]
        node.kwargs = [self.visit(argument) for argument in node.kwargs]
        return node


def _names(node: nodes.Node) -> Names:
    if isinstance(node, nodes.Getattr):
        return (*names, node.attr) if (names := _names(node.node)) else ()
    return (node.name,) if isinstance(node, nodes.Name) and node.ctx == "load" and node.name in _NODE_VARIABLES else ()


def record_read(value: object, names: Names) -> object:
    _reads.get([]).append((names, value))
    return value


class Variants[T]:
    """The results of one template for the nodes of one topology."""

    def __init__(self) -> None:
        self._results: list[tuple[Reads, T]] = []

    def result(self, read: Callable[[Names], object], render: Callable[[], T]) -> T:
        """Return an earlier result, or else that of ``render``. ``read`` returns a value of the current node."""
        if len(self._results) > _MAX_VARIANTS:
            return render()
        for reads, result in self._results:
            for names, value in reads:
                if (current := read(names)) is not value and not _is_same(current, value):
                    break
            else:
                return result
        recorded: Reads = []
        with _reads.set(recorded):
            result = render()
        self._results.append((list({(names, id(value)): (names, value) for names, value in recorded}.values()), result))
        return result


def _is_same(one: Any, other: Any) -> bool:
    """Return whether no template can tell two values apart. Unlike ``==``, this minds types and the order of keys."""
    kind = type(one)
    if one is other or kind is not type(other):
        return one is other
    if kind in _SCALARS:
        return bool(one == other)
    if kind in (tuple, list):
        return len(one) == len(other) and all(map(_is_same, one, other, strict=True))
    if kind is dict:
        return len(one) == len(other) and all(map(_is_same, one.items(), other.items(), strict=True))
    if kind in (set, frozenset):
        return _is_same(sorted(one, key=str), sorted(other, key=str))
    if isinstance(one, Model):
        return _is_same(one.__getstate__(), other.__getstate__())
    if is_dataclass(kind):
        return all(_is_same(getattr(one, name), getattr(other, name)) for name in kind.__dataclass_fields__)
    return isinstance(one, Undefined)  # only the error says what is undefined, and errors are not reused
