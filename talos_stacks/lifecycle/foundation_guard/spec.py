"""Inputs of the Guard resource, and the tags that clusters put on the addresses that they reserve."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.inputs import ResourceInputs, check_inputs, wire

CLUSTER_TAG = "talos-stacks"
"""The tag that the guard searches for."""
_STACK = "stack="


@dataclass(frozen=True)
class GuardedNetwork(ResourceInputs):
    """The IDs of a foundation's network and of its gateway's attachment."""

    network: str = field(metadata=wire("network", str))
    gateway: str | None = field(default=None, metadata=wire("gateway", str, optional=True))


def tags_for_stack(stack: str) -> tuple[str, str]:
    """Return the tags for the resources that a stack's cluster reserves."""
    return CLUSTER_TAG, f"{_STACK}{stack}"


def stack_from_tags(tags: Sequence[str]) -> str:
    """Return the name of the stack in a resource's tags."""
    return next((tag.removeprefix(_STACK) for tag in tags if tag.startswith(_STACK)), "another stack")


failures = partial(check_inputs, kinds=GuardedNetwork.property_types(), resource="Guard")
"""Yields the property and the reason for each invalid input."""


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return which of the network and the gateway have changed."""
    return [name for name in GuardedNetwork.property_types() if state.get(name) != inputs.get(name)]
