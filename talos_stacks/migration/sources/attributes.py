"""Read resource attributes from an OpenTofu or Terraform state."""

import json
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any, NoReturn

from talos_stacks.migration.yaml_writer import Blank

Attributes = Mapping[str, Any]


class MissingAttributeError(Exception):
    """A resource lacks an attribute that the import needs."""


class _Instance(dict[str, Any]):
    """The attributes of a resource instance that are not null."""

    def __init__(self, resource: Attributes, instance: Attributes) -> None:
        super().__init__(without_none(instance["attributes"]))
        self._address = address_of(resource, instance)

    def __missing__(self, key: str) -> NoReturn:
        raise MissingAttributeError(f"{self._address}: {key} is missing")


def address_of(resource: Attributes, instance: Attributes) -> str:
    """Return the address of a resource instance, without its module. One from a Pulumi state has a URN."""
    if "pulumi_address" in resource:
        return str(resource["pulumi_address"])
    key = f"[{json.dumps(instance['index_key'])}]" if "index_key" in instance else ""
    return f"{resource['type']}.{resource['name']}{key}"


def instances_of(kind: str, resources: Iterable[Attributes]) -> list[Attributes]:
    """Return the attributes of every instance of a resource type, including data sources.

    Indexing them raises MissingAttributeError.
    """
    return [
        _Instance(resource, instance)
        for resource in resources
        if resource["type"] == kind
        for instance in resource["instances"]
    ]


def first_block(values: Attributes, block: str) -> Attributes:
    """Return the first nested block with a name, or an empty one."""
    return next(iter(values.get(block) or ()), {})


def first_ipv4(*texts: object) -> IPv4Address | None:
    """Return the first IPv4 address in the texts, each of which may be a comma-separated list."""
    for candidate in ",".join(str(text or "") for text in texts).split(","):
        try:
            return IPv4Address(candidate.strip())
        except ValueError:
            continue
    return None


def subnet_with(address: IPv4Address | None, texts: Iterable[object]) -> IPv4Network | None:
    """Return the first subnet that has an address. A text that is not in CIDR notation is skipped."""
    for text in map(str, texts):
        try:
            subnet = IPv4Interface(text).network
        except ValueError:
            continue
        if "/" in text and address and address in subnet:
            return subnet
    return None


def volumes_blank(ids: Iterable[str]) -> Blank | None:
    """Return a blank for a machine's volumes, because the state does not show how Talos uses them."""
    id_list = ", ".join(ids)
    return (
        Blank(f"its volumes by name, each with its size and with its id as `adopt`: {id_list}", {}) if id_list else None
    )


def without_none(values: Attributes) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value is not None}
