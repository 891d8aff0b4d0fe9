"""The ``foundation`` stack output, which dependent clusters read. It contains no secrets."""

from __future__ import annotations

from pydantic import Field, ValidationError

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation
from talos_stacks.topology.platforms.scaleway.node import Id
from talos_stacks.topology.types import Address, Network, Text

OUTPUT = "foundation"
"""The name of the stack output."""


class NetworkOutput(Model):
    """The private network. ``id`` is prefixed with the region."""

    id: Text
    subnet: Network


class GatewayOutput(Model):
    """The public gateway, with its public address and, if known, its private one. ``id`` is prefixed with the zone."""

    id: Text
    address: Address
    inside: Address | None = None


class DatabaseOutput(Model):
    """The database's connection details. ``secret`` is the ID of the secret that holds the password."""

    address: Address
    port: int
    name: Text
    user: Text
    secret: Text


class Outputs(Model):
    """The foundation's resources. Buckets are given by name, the registry by endpoint, and secrets by ID."""

    project: Id
    region: Text
    network: NetworkOutput | None = None
    gateway: GatewayOutput | None = None
    database: DatabaseOutput | None = None
    buckets: dict[str, Text] = Field(default_factory=dict)
    registry: Text | None = None
    secrets: dict[str, Text] = Field(default_factory=dict)


def read_outputs(raw: object, stack: str) -> Outputs:
    """Parse another stack's output. Raise TopologyError at ``platform.foundation`` if it is missing or incompatible."""
    try:
        return Outputs.model_validate(raw)
    except ValidationError as error:
        keys = ", ".join(dict.fromkeys(str(detail["loc"][0]) for detail in error.errors() if detail["loc"]))
        message = f"has foundation outputs from another release ({keys})" if raw else "has no foundation outputs"
    hint = f"deploy it first: `talos-stacks up --stack {stack}`"
    raise TopologyError([Finding.at(("platform", "foundation"), stack, message, hint)])


def check_outputs(foundation: Foundation, raw: object) -> None:
    """Validate a foundation's own outputs. Raise TopologyError if an existing resource does not match the file."""
    try:
        outputs = Outputs.model_validate(raw)
    except ValidationError as error:
        paths = dict.fromkeys(tuple(detail["loc"]) for detail in error.errors())
        hint = "use another resource, or remove its id"
        message = "cannot be determined from the existing resource"
        raise TopologyError(Finding.at((OUTPUT, *path), NOTHING, message, hint) for path in paths) from None
    if foundation.network and outputs.network and outputs.network.subnet != foundation.network.subnet:
        message = f"differs from {outputs.network.subnet}, the subnet of foundation.network.id"
        path = (OUTPUT, "network", "subnet")
        raise TopologyError([Finding.at(path, foundation.network.subnet, message, "fix one of them")])
