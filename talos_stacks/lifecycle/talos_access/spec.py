"""Inputs of the TalosAccess resource, and how they are compared with the state."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.inputs import UNKNOWN, ResourceInputs, check_inputs, wire, wire_seconds
from talos_stacks.lifecycle.node.spec import CONTROL_PLANES, NodeRef


@dataclass(frozen=True)
class TalosAccess(ResourceInputs):
    """The groups that may use a cluster's Talos API.

    Attributes:
        control_planes: The nodes whose API servers are used.
        cluster: The cluster's name.
        endpoints: The endpoints for a talosconfig.
        nodes: The nodes for a talosconfig.
        groups: The Kubernetes groups of each Talos role that has any.
        waits: Whether every control plane runs its new config, so that Talos can be expected to issue the Secrets.
        timeout: The seconds to wait for each step.
    """

    control_planes: tuple[NodeRef, ...] = field(metadata=CONTROL_PLANES)
    cluster: str = field(metadata=wire("cluster", str))
    endpoints: Sequence[str] = field(metadata=wire("endpoints", list))
    nodes: Sequence[str] = field(metadata=wire("nodes", list))
    groups: Mapping[str, Sequence[str]] = field(metadata=wire("groups", dict))
    waits: bool = field(metadata=wire("waits", bool))
    timeout: float = field(metadata=wire_seconds("timeout"))


_PUBLISHED = ("cluster", "endpoints", "nodes", "groups")
"""The properties that end up in Kubernetes objects."""

failures = partial(check_inputs, kinds=TalosAccess.property_types(), resource="TalosAccess")


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the properties that need an update. Unknown values are no change."""
    names = [name for name in _PUBLISHED if inputs.get(name) not in (state.get(name), UNKNOWN)]
    return [*names, "drift"] if state.get("drift") else names
