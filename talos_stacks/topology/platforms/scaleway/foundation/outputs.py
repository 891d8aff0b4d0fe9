"""What a foundation tells those who build on it: the output ``foundation`` of its stack. Nothing in it is a secret."""

from __future__ import annotations

from pydantic import Field, ValidationError

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation
from talos_stacks.topology.platforms.scaleway.node import Id
from talos_stacks.topology.types import Address, Network, Text

OUTPUT = "foundation"
"""The name of the output."""


class NetworkOutput(Model):
    """The private network; ``id`` has its region before it."""

    id: Text
    subnet: Network


class GatewayOutput(Model):
    """The public gateway: its address outside, and the one in the private network where that is known. ``id`` has its
    zone before it."""

    id: Text
    address: Address
    inside: Address | None = None


class DatabaseOutput(Model):
    """Where the database is and who may use it; ``secret`` is the id of the secret that has the password."""

    address: Address
    port: int
    name: Text
    user: Text
    secret: Text


class Outputs(Model):
    """Every part that there is. Buckets are told by name, the registry by its endpoint, secrets by their ids."""

    project: Id
    region: Text
    network: NetworkOutput | None = None
    gateway: GatewayOutput | None = None
    database: DatabaseOutput | None = None
    buckets: dict[str, Text] = Field(default_factory=dict)
    registry: Text | None = None
    secrets: dict[str, Text] = Field(default_factory=dict)


def read_outputs(raw: object, stack: str) -> Outputs:
    """Take the output of another stack. Raises TopologyError, which says at ``platform.foundation`` what is missing."""
    try:
        return Outputs.model_validate(raw)
    except ValidationError as error:
        parts = dict.fromkeys(str(each["loc"][0]) for each in error.errors() if each["loc"])
        message = f"has a foundation of another release ({', '.join(parts)})" if raw else "has no foundation"
    cure = f"bring it up first: `make up STACK={stack}`"
    raise TopologyError([Finding.at(("platform", "foundation"), stack, message, cure)])


def check_outputs(foundation: Foundation, raw: object) -> None:
    """Look at what a stack is to tell. Raises TopologyError where a part that exists is not what the file says."""
    try:
        found = Outputs.model_validate(raw)
    except ValidationError as error:
        places = dict.fromkeys(tuple(each["loc"]) for each in error.errors())
        cure = "name another one, or leave its id out"
        message = "is not known of the part that exists"
        raise TopologyError(Finding.at((OUTPUT, *place), NOTHING, message, cure) for place in places) from None
    if foundation.network and found.network and found.network.subnet != foundation.network.subnet:
        message = f"is not that of foundation.network.id, which is {found.network.subnet}"
        path = (OUTPUT, "network", "subnet")
        raise TopologyError([Finding.at(path, foundation.network.subnet, message, "correct one of them")])
