"""Inputs of the Guard resource, which keeps a Scaleway foundation while a cluster uses its private network.

1. Every cluster tags the IP addresses that it reserves in the network with its stack name.
2. The Guard resource depends on the whole foundation, so Pulumi deletes it first.
3. The guard lists the tagged addresses, and fails if there are any.

An update reaches the guard only after it has replaced a gateway, so the program runs the same check beforehand.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.inputs import ResourceInputs, check_inputs, wire


@dataclass(frozen=True)
class GuardedNetwork(ResourceInputs):
    """The IDs of a foundation's network and of its gateway's attachment."""

    network: str = field(metadata=wire("network", str))
    gateway: str | None = field(default=None, metadata=wire("gateway", str, optional=True))


failures = partial(check_inputs, kinds=GuardedNetwork.property_types(), resource="Guard")


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    return [name for name in GuardedNetwork.property_types() if state.get(name) != inputs.get(name)]
