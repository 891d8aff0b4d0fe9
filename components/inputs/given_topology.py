"""A topology as a program passes it: with Outputs among its values, and with the resources of its own machines."""

import asyncio
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from functools import reduce
from ipaddress import ip_network
from operator import getitem
from typing import Any

import pulumi

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.utilities.trees import map_strings, walk

from .plan import validation_error

MACHINE = "machine"
"""The key of a node's entry with the resource of its machine. No stack file can have it."""


@dataclass(frozen=True)
class Settings:
    """A topology in stack file form, with plain values."""

    values: Mapping[str, Any]
    unknown: frozenset[Path] = frozenset()
    """The places whose values only stand in for an Output that is not known yet."""
    resources: frozenset[pulumi.Resource] = field(default=frozenset(), repr=False)
    """The resources that its Outputs come from."""


class GivenTopology:
    """Separates the Outputs and the machines from the plain values."""

    def __init__(self, given: Any) -> None:
        """Raise ``pulumi.RunError`` for a ``machine`` that is no resource."""
        self._values: Any = map_strings(str, given)  # a copy of the dicts and lists
        self.machines: dict[str, pulumi.CustomResource] = {}
        """The program's own machines, by node name."""
        self.addresses: dict[str, Any] = {}
        """The `address` of each node with such a machine, as it was given."""
        nodes = mapping(self._values).get("nodes")
        errors = []
        for index, node in enumerate(nodes if isinstance(nodes, list) else ()):
            if (machine := mapping(node).get(MACHINE)) is None:
                continue
            del node[MACHINE]
            if isinstance(machine, pulumi.CustomResource) and "count" not in node:
                self.machines[str(node.get("name"))] = machine
                self.addresses[str(node.get("name"))] = node.get("address")
            else:
                hint = "give each node an entry without `count`, and the resource whose deletion ends its machine"
                errors.append(Finding.at(("nodes", index, MACHINE), NOTHING, "is not one provider's resource", hint))
        if errors:
            raise validation_error(errors)
        self.outputs = {path: value for path, value in walk(self._values) if isinstance(value, pulumi.Output)}

    @property
    def is_plain(self) -> bool:
        """Whether the topology is complete before any resource is registered."""
        return not self.outputs and not self.machines

    def draft(self, stored: Mapping[str, Any] | None = None) -> Settings:
        """Return the topology with a stand-in for every Output. ``stored`` is the topology of the last update."""
        return Settings(self._fill({}, stored), frozenset(self.outputs))

    async def resolve(self, stored: Mapping[str, Any] | None) -> Settings:
        """Wait for the Outputs. In a preview, those that are unknown get stand-ins."""
        values = await asyncio.gather(*(output.future() for output in self.outputs.values()))
        known = {path: value for path, value in zip(self.outputs, values, strict=True) if value is not None}
        resources = [await output.resources() for output in self.outputs.values()]
        return Settings(
            self._fill(known, stored), frozenset(self.outputs.keys() - known), frozenset().union(*resources)
        )

    def _fill(self, known: Mapping[Path, Any], stored: Mapping[str, Any] | None) -> Any:
        if not self.outputs:
            return self._values
        values = map_strings(str, self._values)
        addresses = {node.get("name"): node.get("address") for node in (stored or {}).get("nodes", ())}
        for number, path in enumerate(self.outputs):
            parent = reduce(getitem, path[:-1], values)
            if path in known:
                parent[path[-1]] = deepcopy(known[path])
            elif path[-1] == "address":
                parent["address"] = addresses.get(parent["name"]) or str(
                    ip_network(values["network"]["nodes"])[-2 - number]
                )
            else:
                parent[path[-1]] = (stored or {}).get("endpoint") or "https://unknown.invalid:6443"
        return values
