"""What goes before a foundation, as a resource; and how clusters mark the addresses that they reserve there."""

from collections.abc import Mapping, Sequence
from functools import partial
from types import NoneType
from typing import Any

from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes

MARK = "talos-stacks"
"""The tag that is looked for."""
_STACK = "stack="
_KINDS: Kinds = {"network": str, "gateway": (str, NoneType)}


def marks_of(stack: str) -> tuple[str, str]:
    """Return the tags of what a cluster of a stack reserves."""
    return MARK, f"{_STACK}{stack}"


def stack_in(tags: Sequence[str]) -> str:
    """Return the stack that has reserved something, from its tags."""
    return next((tag.removeprefix(_STACK) for tag in tags if tag.startswith(_STACK)), "another stack")


failures = partial(mistakes, kinds=_KINDS, resource="Guard")
"""Yields what is wrong with inputs."""


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return what differs of the network that a cluster is in, and of its way out."""
    return [name for name in _KINDS if state.get(name) != inputs.get(name)]
