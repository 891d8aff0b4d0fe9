"""The forms that a topology can take in a program."""

import inspect
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import fields, is_dataclass
from functools import cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Any, cast

import pulumi

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.inputs import TopologyArgs

from .given_topology import GivenTopology, Settings
from .plan import validation_error, with_shared_settings

TopologyInput = TopologyArgs | Mapping[str, Any] | Topology
"""A topology as typed objects, as a mapping with the keys of the stack file, or as ``topology.load`` has returned it.

A mapping may hold typed objects."""


def load_topology(topology: TopologyInput) -> Topology:
    """Validate a topology without rendering patches. Raises one ``pulumi.RunError`` with all errors."""
    return load_settings(read_given(topology).draft())


def load_settings(settings: Settings) -> Topology:
    """Validate a topology that may have substitutes. Raises one ``pulumi.RunError`` with all errors."""
    try:
        return load(settings.values, unknown=settings.unknown)
    except TopologyError as error:
        raise pulumi.RunError(settings.unknown.mask(str(validation_error(error.findings)))) from None


def read_given(topology: TopologyInput) -> GivenTopology:
    """Convert a topology to the form it has in a stack file, so that all forms get the same validation."""
    return GivenTopology(to_mapping_with_outputs(topology))


def to_mapping(topology: TopologyInput) -> Mapping[str, object]:
    """Return a topology in stack file form. Raises ``pulumi.RunError`` if it has Outputs."""
    given = read_given(topology)
    message = "is a Pulumi Output, which only a Cluster can wait for"
    if errors := [Finding.at(path, NOTHING, message, "pass a plain value") for path in given.outputs]:
        raise validation_error(map(str, errors))
    return given.draft().values


def to_mapping_with_outputs(topology: TopologyInput) -> Mapping[str, Any]:
    """Convert a topology like ``to_mapping``, but leave any ``pulumi.Output`` in it."""
    mapping: Mapping[str, Any] = with_shared_settings(_to_plain(topology))
    return mapping


@cache
def _as_output(awaitable: Any) -> pulumi.Output[Any]:
    """A topology is read several times, but a coroutine can be awaited only once."""
    return pulumi.Output.from_input(awaitable)


def _to_plain(value: Any) -> Any:
    if isinstance(value, Topology):
        return _to_plain(value.settings)
    if isinstance(value, pulumi.Output | pulumi.Resource):
        return value
    if inspect.isawaitable(value):
        return _as_output(cast(Hashable, value))
    if is_dataclass(value):
        items = ((member.metadata.get("key", member.name), getattr(value, member.name)) for member in fields(value))
        return {key: _to_plain(item) for key, item in items if item is not None}
    if isinstance(value, Mapping):
        return {key: _to_plain(item) for key, item in value.items()}
    if isinstance(value, Sequence) and not isinstance(value, str | bytes):
        return [_to_plain(item) for item in value]
    return str(value) if isinstance(value, IPv4Address | IPv6Address | IPv4Network | IPv6Network) else value
