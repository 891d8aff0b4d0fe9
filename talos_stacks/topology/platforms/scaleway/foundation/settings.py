"""What stands before a cluster, and what its programs use, on Scaleway. What is left out is not made."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.model import Model, refuse
from talos_stacks.topology.platforms.scaleway import PLATFORM
from talos_stacks.topology.platforms.scaleway.node import Id
from talos_stacks.topology.platforms.scaleway.settings import Bucket as BucketName
from talos_stacks.topology.platforms.scaleway.settings import Zone, region_of
from talos_stacks.topology.types import Address, Flag, Name, Network, Text, Whole, matching, typed

SECRETS = PLATFORM.secrets
"""The keys of the stack's encrypted configuration that a foundation needs."""
_WORD = r"[a-z][a-z0-9_]{0,62}"
_WORD_CURE = "use small letters, digits and underscores, with a letter first"
_STEP = 5
"""GB."""

Word = Annotated[str, *typed(matching(_WORD, "a name in PostgreSQL", _WORD_CURE), "app", _WORD)]


def _in_steps(size: int) -> int:
    if size % _STEP:
        refuse(f"is no multiple of {_STEP}", f"write {size + _STEP - size % _STEP}")
    return size


class Part(Model):
    """A part that is made, or that is there already."""

    made_with: ClassVar[tuple[str, ...]] = ()
    """The settings that matter only where it is made."""

    id: Id | None = None
    """The id of one that exists, which is used as it is. One is made when left out."""


class PrivateNetwork(Part):
    """The private network that machines and the database are in."""

    made_with = ("vpc",)

    subnet: Network = Field(examples=["172.16.20.0/24"])
    """Its addresses."""
    vpc: Id | None = None
    """The VPC that it is made in. One is made too when left out."""


class PublicGateway(Part):
    """The public gateway: the only way out of the private network, and into it."""

    made_with = ("ip", "type")

    address: Address = Field(examples=["203.0.113.10"])
    """Its public address. Machines have it in their certificates, so it is reserved before anything is made."""
    ip: Id | None = None
    """The id of its public address (`scw vpc-gw ip create`), with which it is made."""
    inside: Address | None = Field(default=None, examples=["172.16.20.2"])
    """Its address in the private network, which it gets there with the route that machines take. Left out where one
    that exists is in the network already."""
    type: Text = "VPC-GW-S"
    """Its type."""


class DatabaseVolume(Model):
    """Block storage of a database. It can grow."""

    size: Annotated[Whole, Field(ge=_STEP), AfterValidator(_in_steps)] = Field(examples=[20])
    """Its size in GB, a multiple of 5."""
    iops: Literal[5000, 15000] = 5000
    """How many operations a second it takes."""


class DatabaseBackups(Model):
    """When Scaleway keeps a copy of the database."""

    every: Annotated[Whole, Field(ge=1)] = 24
    """Hours from one to the next."""
    keep: Annotated[Whole, Field(ge=1)] = 7
    """Days for which each is kept."""


class DatabasePassword(Model):
    """The password of the database's user. It is made here, and kept in a secret."""

    version: Annotated[Whole, Field(ge=1)] = 1
    """Another number is another password: the user gets it first, and then the secret has it."""
    secret: Id | None = None
    """The id of a secret that exists and gets it. One is made when left out."""


class Database(Part):
    """PostgreSQL that is reached from the private network alone."""

    made_with = ("address", "type", "postgresql", "high_availability", "volume", "backups")

    address: Address | None = None
    """Its address in the private network; a free one when left out."""
    type: Text = "DB-DEV-S"
    """The type of its nodes."""
    postgresql: Annotated[Whole, Field(ge=13)] = 16
    """The major version."""
    high_availability: Flag = False
    """Whether a second node stands by."""
    volume: DatabaseVolume | None = None
    """Where the data is; on the disks of its nodes when left out."""
    backups: DatabaseBackups = DatabaseBackups()
    """When copies are made, and how long they are kept."""
    name: Word = "app"
    """The database that programs use."""
    user: Word = "app"
    """Who they are there."""
    password: DatabasePassword = DatabasePassword()
    """How they show it."""


class Bucket(Part):
    """A bucket of object storage."""

    made_with = ("versioning",)

    id: BucketName | None = None
    """The name of one that exists. One is made when left out: <foundation>-<key>-<beginning of the project>, as names
    are shared with all of Scaleway."""
    versioning: Flag = False
    """Whether what is overwritten or deleted is kept."""


class Registry(Part):
    """A private namespace of the container registry, <foundation>-<beginning of the project>."""


class SecretContainer(Part):
    """A secret without a value, which people put in."""


class Foundation(Model):
    """A project's network, database, buckets, registry and secrets. Who asks is scalewayAccessKey with
    scalewaySecretKey in the stack's encrypted configuration."""

    name: Name = Field(examples=["staging"])
    """What its parts are called at Scaleway."""
    project: Id = Field(examples=["2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"])
    """The id of the project that everything is in."""
    zone: Zone = Field(examples=["fr-par-1"])
    """The zone of the gateway, with the region of all else."""
    network: PrivateNetwork | None = None
    """The private network."""
    gateway: PublicGateway | None = None
    """The public gateway."""
    database: Database | None = None
    """The database. It is protected, with its password and its network."""
    buckets: dict[Name, Bucket] = Field(default_factory=dict)
    """Buckets by what they are for. They are protected."""
    registry: Registry | None = None
    """A namespace for images."""
    secrets: dict[Name, SecretContainer] = Field(default_factory=dict)
    """Secrets by name."""

    @property
    def region(self) -> str:
        """The region of the zone."""
        return region_of(self.zone)
