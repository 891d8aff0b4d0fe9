"""The functions of earlier releases, which take undecoded entries. The product uses ``StateIndex`` instead."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import Resource, StateResource

MEMBERSHIP_TYPE = tokens.MEMBERSHIP


def resource_name(resource: Resource) -> str:
    """Return `StateResource.name`."""
    return StateResource.of(resource).name


def resource_kind(resource: Resource) -> str:
    """Return `StateResource.kind`."""
    return StateResource.of(resource).kind


def creation_error(resource: Resource) -> str:
    """Return `StateResource.creation_error`."""
    return StateResource.of(resource).creation_error


def update_error(resource: Resource) -> str:
    """Return `StateResource.update_error`."""
    return StateResource.of(resource).update_error


def is_part_of_node(resource: Resource, name: str) -> bool:
    """Call `StateResource.is_part_of_node`."""
    return StateResource.of(resource).is_part_of_node(name)


def provider_inputs(resource: Resource, resources: Iterable[Resource]) -> Mapping[str, Any]:
    """Call `StateIndex.provider_inputs`."""
    return StateIndex(resources).provider_inputs(StateResource.of(resource))


def of_type(resources: Iterable[Resource], type_token: str) -> Iterator[Resource]:
    """Yield the entries of one type, including superseded ones."""
    return (resource for resource in resources if resource.get("type") == type_token)


def machines_by_node(resources: Iterable[Resource]) -> dict[str, Resource]:
    """Return the entries of `StateIndex.machines`."""
    decoded = ((StateResource.of(entry), entry) for entry in resources)
    return {resource.name: entry for resource, entry in decoded if resource.is_machine and resource.exists}
