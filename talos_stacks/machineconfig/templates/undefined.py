"""Explain an undefined name in a template: what lacks it, in the template's own terms, and how to fix it."""

import re
from collections.abc import Iterable, Mapping
from functools import partial

from jinja2 import StrictUndefined, UndefinedError
from jinja2.utils import missing

from talos_stacks.findings import did_you_mean
from talos_stacks.machineconfig.templates.allowed_attributes import allowed_names
from talos_stacks.topology import Node, Topology, Zone

NAMES = ("node", "cluster", "facts", "secret", "include")
_MAX_LISTED = 12
"""The maximum number of names in a hint."""


class UnknownNameError(UndefinedError):
    """An undefined name. ``owner`` is the object that lacks it, or Jinja's ``missing`` for a top-level name."""

    def __init__(self, owner: object, name: object, message: str | None = None) -> None:
        """Discard Jinja's ``message``, which refers to Python types."""
        super().__init__("is undefined")
        self.owner, self.name = owner, str(name)

    def describe(self, line: str, variables: Mapping[str, object]) -> tuple[str, str]:
        """Return the message and the hint. ``line`` is the text of the template line that failed."""
        if self.owner is missing:
            # Other tools call the node `host`, or make each of its keys a variable.
            attribute = re.search(rf"\b{re.escape(self.name)}(?:\.data)?(?:\.|\[\s*['\"])(\w+)", line)
            suggestion = did_you_mean(self.name, NAMES)
            hint = _data_hint(self.name, variables)
            if attribute and not hint and not suggestion:
                hint = _node_hint(attribute[1], variables)
            return f"{self.name} is not defined{suggestion}", hint or f"available names: {', '.join(NAMES)}"
        expression = _owner_expression(line, self.name) or _owner_label(self.owner)
        message = f"{expression} has no {self.name}"
        if hint := _data_hint(self.name, {expression: self.owner}):
            return message, hint
        members = sorted(set(_members(self.owner)))
        return message + did_you_mean(self.name, members), _hint(expression, self.name, members)


class ExplainedUndefined(StrictUndefined):
    """An undefined value whose error names its owner and the most similar known name."""

    __slots__ = ()

    def __init__(
        self,
        hint: str | None = None,
        obj: object = missing,
        name: str | None = None,
        exc: type[UndefinedError] = UndefinedError,
    ) -> None:
        super().__init__(hint, obj, name, partial(UnknownNameError, obj, name))  # type: ignore[arg-type]


def _owner_expression(line: str, name: str) -> str:
    """Return the expression before a name, such as ``node.data`` in ``node.data.rack``, or "" if it is ambiguous."""
    word = re.escape(name)
    before = rf"(?<![\w.\]])([A-Za-z_](?:[\w.]|\[[^\]]*\])*?)(?:\.{word}\b|\[\s*['\"]{word}['\"]\s*\])"
    candidates = set(re.findall(before, line))
    return candidates.pop() if len(candidates) == 1 else ""


def _owner_label(owner: object) -> str:
    if isinstance(owner, Node | Topology):
        return "node" if isinstance(owner, Node) else "cluster"
    return "a map" if isinstance(owner, Mapping) else "a value"


def _data_hint(name: str, owners: Mapping[str, object]) -> str:
    """Return how to read a key that one of the owners has in its ``data``, or else ""."""
    for expression, owner in owners.items():
        if isinstance(owner, Node | Topology | Zone) and name in owner.data:
            return f"the stack file has {name} under data, so use {expression}.data.{name}"
    return ""


def _node_hint(name: str, variables: Mapping[str, object]) -> str:
    """Return how to read a key of the node or of ``data``, or else ""."""
    if name in _members(variables.get("node", {})):
        return f"use node.{name}"
    return _data_hint(name, variables)


def _hint(expression: str, name: str, members: list[str]) -> str:
    parent, _, last = expression.rpartition(".")
    if last == "data" and parent:
        owner = "zone" if ".zones" in f".{parent}" else parent
        return f"set it in the stack file (data: {{{name}: ...}} on the {owner})"
    more = ", ..." if len(members) > _MAX_LISTED else ""
    return f"available: {', '.join(members[:_MAX_LISTED])}{more}" if members else "it is empty"


def _members(value: object) -> Iterable[str]:
    if isinstance(value, Mapping):
        return map(str, value)
    return allowed_names(type(value))
