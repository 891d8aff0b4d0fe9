"""The foundation: Scaleway resources that a cluster and its applications use. Omitted ones are not created."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.model import Exclusive, Model, reject
from talos_stacks.topology.pasted_text import AsciiName
from talos_stacks.topology.platforms.scaleway import PLATFORM
from talos_stacks.topology.platforms.scaleway.node import Id
from talos_stacks.topology.platforms.scaleway.settings import Bucket as BucketName
from talos_stacks.topology.platforms.scaleway.settings import Zone, region_of
from talos_stacks.topology.types import Address, Flag, Integer, Name, Network, matching, typed

SECRETS = PLATFORM.secrets
"""The stack secrets that a foundation needs."""
_IDENTIFIER = r"[a-z][a-z0-9_]{0,62}"
_IDENTIFIER_HINT = "use lowercase letters, digits and underscores, starting with a letter"
_SIZE_STEP = 5
"""The increment of database volume sizes, in GB."""

Identifier = Annotated[
    str, *typed(matching(_IDENTIFIER, "a PostgreSQL identifier", _IDENTIFIER_HINT), "app", _IDENTIFIER)
]


def _validate_size_step(size: int) -> int:
    if size % _SIZE_STEP:
        reject(f"is not a multiple of {_SIZE_STEP}", f"use {size + _SIZE_STEP - size % _SIZE_STEP}")
    return size


class Part(Model):
    """A resource that is either created or already exists."""

    creation_fields: ClassVar[tuple[str, ...]] = ()
    """The fields that apply only when the resource is created."""

    id: Id | None = None
    """The ID of an existing resource to use unchanged. By default, a new one is created."""


class PrivateNetwork(Part):
    """The private network for the nodes and the database."""

    creation_fields = ("vpc",)

    subnet: Network = Field(examples=["172.16.20.0/24"])
    """The private network's IPv4 range, in CIDR notation."""
    vpc: Id | None = None
    """The ID of the VPC to create the network in. By default, a new VPC is created."""


class PublicGateway(Part):
    """The public gateway, which is the only route into and out of the private network."""

    creation_fields = ("ip", "type")

    address: Address = Field(examples=["203.0.113.10"])
    """The gateway's public address. Reserve it in advance, because it is part of the node certificates."""
    ip: Annotated[Id | None, Exclusive("public address")] = None
    """The ID of the public address, from `scw vpc-gw ip create`. Required to create the gateway."""
    inside: Address | None = Field(default=None, examples=["172.16.20.2"])
    """The gateway's address in the private network, which becomes the nodes' default route. Omit it if an existing
    gateway is already attached to the network."""
    type: AsciiName = "VPC-GW-S"
    """The Scaleway gateway type to create."""


class DatabaseVolume(Model):
    """Block storage for the database."""

    size: Annotated[Integer, Field(ge=_SIZE_STEP), AfterValidator(_validate_size_step)] = Field(examples=[20])
    """The volume size in GB, a multiple of 5. It can be increased later."""
    iops: Literal[5000, 15000] = 5000
    """The volume's I/O operations per second."""


class DatabaseBackups(Model):
    """The schedule of Scaleway's automatic database backups."""

    every: Annotated[Integer, Field(ge=1)] = 24
    """The interval between backups, in hours."""
    keep: Annotated[Integer, Field(ge=1)] = 7
    """How long each backup is kept, in days."""


class DatabasePassword(Model):
    """The database user's password, which is generated and stored in Scaleway Secret Manager."""

    version: Annotated[Integer, Field(ge=1)] = 1
    """Change this number to rotate the password. The database user is updated first, and then the secret."""
    secret: Annotated[Id | None, Exclusive("secret")] = None
    """The ID of an existing secret to store the password in. By default, a new one is created."""


def _user_of_existing_database(database: Database, _: object) -> list[str]:
    return [f"{database.user} of {database.id}"] if database.id else []


class Database(Part):
    """A managed PostgreSQL database that is reachable only from the private network."""

    creation_fields = ("address", "type", "postgresql", "high_availability", "volume", "backups")

    address: Address | None = None
    """A fixed address in the private network, which Scaleway's IPAM does not reserve. Omit it to get a free one."""
    type: AsciiName = "DB-DEV-S"
    """The Scaleway node type of the database."""
    postgresql: Annotated[Integer, Field(ge=13)] = 16
    """The PostgreSQL major version."""
    high_availability: Flag = False
    """Add a standby node."""
    volume: DatabaseVolume | None = None
    """Store the data on block storage. By default, it is on the database nodes' local disks."""
    backups: DatabaseBackups = DatabaseBackups()
    """How often backups are taken, and how long they are kept."""
    name: Identifier = "app"
    """The name of the database for applications."""
    user: Annotated[Identifier, Exclusive("database user", _user_of_existing_database)] = "app"
    """The name of the database user for applications."""
    password: DatabasePassword = DatabasePassword()
    """Where the user's generated password is stored, and when it is rotated."""


class Bucket(Part):
    """An Object Storage bucket."""

    creation_fields = ("versioning",)

    id: BucketName | None = None
    """The name of an existing bucket. By default, one named <foundation>-<key>-<start of the project ID> is created,
    because bucket names are global."""
    versioning: Flag = False
    """Keep overwritten and deleted objects as versions."""


class Registry(Part):
    """A private Container Registry namespace, named <foundation>-<start of the project ID>."""


class SecretContainer(Part):
    """An empty Secret Manager secret, whose value you add yourself."""


class Foundation(Model):
    """A Scaleway project's network, database, buckets, registry and secrets. The API credentials are the stack secrets
    `scalewayAccessKey` and `scalewaySecretKey`."""

    name: Annotated[Name, Exclusive("name", lambda it, _: [f"{it.name} in project {it.project}"])] = Field(
        examples=["staging"]
    )
    """The foundation's name, which is used in the names of its Scaleway resources."""
    project: Id = Field(examples=["2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"])
    """The ID of the Scaleway project for all resources."""
    zone: Zone = Field(examples=["fr-par-1"])
    """The gateway's zone. All other resources are in that zone's region."""
    network: PrivateNetwork | None = None
    """The private network for the nodes and the database. If omitted, none is created."""
    gateway: PublicGateway | None = None
    """The public gateway of the private network. A cluster that uses this foundation needs one."""
    database: Database | None = None
    """A managed PostgreSQL database. It is protected from deletion, along with its password and network."""
    buckets: dict[Name, Bucket] = Field(default_factory=dict)
    """Object Storage buckets, keyed by purpose. They are protected from deletion."""
    registry: Registry | None = None
    """A private Container Registry namespace. Use `{}` to create one. It is protected, but `destroy` erases it."""
    secrets: dict[Name, SecretContainer] = Field(default_factory=dict)
    """Empty Secret Manager secrets by name, whose values you add yourself. They are protected like the registry."""

    @property
    def region(self) -> str:
        """The region that the zone is in."""
        return region_of(self.zone)


def bucket_name(foundation: Foundation, key: str) -> str:
    """Return the name of a foundation's bucket. A new one ends with the start of the project ID: names are global."""
    return foundation.buckets[key].id or f"{foundation.name}-{key}-{foundation.project[:8]}"


def registry_name(foundation: Foundation) -> str:
    """Return the name of a new registry namespace, which is global too."""
    return f"{foundation.name}-{foundation.project[:8]}"
