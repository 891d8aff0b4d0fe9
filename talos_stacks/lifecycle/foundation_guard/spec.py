"""Inputs of the Guard resource, and the tags that clusters put on the addresses that they reserve."""

from collections.abc import Mapping, Sequence
from functools import partial
from types import NoneType
from typing import Any

from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs

CLUSTER_TAG = "talos-stacks"
"""The tag that the guard searches for."""
_STACK = "stack="
_TYPES: PropertyTypes = {"network": str, "gateway": (str, NoneType)}


def tags_for_stack(stack: str) -> tuple[str, str]:
    """Return the tags for the resources that a stack's cluster reserves."""
    return CLUSTER_TAG, f"{_STACK}{stack}"


def stack_from_tags(tags: Sequence[str]) -> str:
    """Return the name of the stack in a resource's tags."""
    return next((tag.removeprefix(_STACK) for tag in tags if tag.startswith(_STACK)), "another stack")


failures = partial(check_inputs, kinds=_TYPES, resource="Guard")
"""Yields the property and the reason for each invalid input."""


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return which of the network and the gateway have changed."""
    return [name for name in _TYPES if state.get(name) != inputs.get(name)]
