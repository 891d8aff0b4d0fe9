"""The ``foundation`` key of a stack file: shared infrastructure for clusters, and the outputs that they read."""

from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field, ValidationError

from talos_stacks.findings import NOTHING, Finding, Path, format_path
from talos_stacks.topology.hints import find_misplaced, with_misplaced
from talos_stacks.topology.introspection import key_tree
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.marks import NO_REVIEW
from talos_stacks.topology.model import Exclusive, Model, reject
from talos_stacks.topology.parsing import Draft, parse, run_rules
from talos_stacks.topology.plaintext_secrets import find_plaintext_secrets
from talos_stacks.topology.platforms.scaleway import PLATFORM
from talos_stacks.topology.platforms.scaleway.rules import (
    addresses_to_reserve,
    check_not_reserved,
    check_offers_gateways,
)
from talos_stacks.topology.platforms.scaleway.settings import Bucket as BucketName
from talos_stacks.topology.platforms.scaleway.settings import Id, ScalewaySettings, Zone, region_of
from talos_stacks.topology.rules.rule import Rule
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import Address, AsciiName, Flag, Integer, Name, Network, Text, with_pattern

SECRETS = PLATFORM.secrets
"""The stack secrets that a foundation needs."""
_IDENTIFIER = r"[a-z][a-z0-9_]{0,62}"
_IDENTIFIER_HINT = "use lowercase letters, digits and underscores, starting with a letter"
_SIZE_STEP = 5
"""The increment of database volume sizes, in GB."""

Identifier = Annotated[str, *with_pattern(_IDENTIFIER, "a PostgreSQL identifier", _IDENTIFIER_HINT, "app")]

OUTPUT = "foundation"
"""The name of the stack output."""

_GATEWAY = ("foundation", "gateway")
_SUBNET = ("foundation", "network", "subnet")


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

    size: Annotated[Integer, Field(ge=_SIZE_STEP), AfterValidator(_validate_size_step), NO_REVIEW] = Field(
        examples=[20]
    )
    """The volume size in GB, a multiple of 5. It can be increased later."""
    iops: Annotated[Literal[5000, 15000], NO_REVIEW] = 5000
    """The volume's I/O operations per second."""


class DatabaseBackups(Model):
    """The schedule of Scaleway's automatic database backups."""

    every: Annotated[Integer, Field(ge=1), NO_REVIEW] = 24
    """The interval between backups, in hours."""
    keep: Annotated[Integer, Field(ge=1), NO_REVIEW] = 7
    """How long each backup is kept, in days."""


class DatabasePassword(Model):
    """The database user's password, which is generated and stored in Scaleway Secret Manager."""

    version: Annotated[Integer, Field(ge=1), NO_REVIEW] = 1
    """Change this number to rotate the password. The database user is updated first, and then the secret."""
    secret: Annotated[Id | None, Exclusive("secret")] = None
    """The ID of an existing secret to store the password in. By default, a new one is created."""


def _user_of_existing_database(database: Database, _: object) -> list[str]:
    return [f"{database.user} of {database.id}"] if database.id else []


class Database(Part):
    """A managed PostgreSQL database that is reachable only from the private network."""

    creation_fields = ("address", "type", "postgresql", "high_availability", "volume", "backups")

    address: Annotated[Address | None, NO_REVIEW] = None
    """A fixed address in the private network, which Scaleway's IPAM does not reserve. Omit it to get a free one."""
    type: Annotated[AsciiName, NO_REVIEW] = "DB-DEV-S"
    """The Scaleway node type of the database."""
    postgresql: Annotated[Integer, Field(ge=13), NO_REVIEW] = 16
    """The PostgreSQL major version."""
    high_availability: Annotated[Flag, NO_REVIEW] = False
    """Add a standby node."""
    volume: Annotated[DatabaseVolume | None, NO_REVIEW] = None
    """Store the data on block storage. By default, it is on the database nodes' local disks."""
    backups: Annotated[DatabaseBackups, NO_REVIEW] = DatabaseBackups()
    """How often backups are taken, and how long they are kept."""
    name: Annotated[Identifier, NO_REVIEW] = "app"
    """The name of the database for applications."""
    user: Annotated[Identifier, Exclusive("database user", _user_of_existing_database), NO_REVIEW] = "app"
    """The name of the database user for applications."""
    password: Annotated[DatabasePassword, NO_REVIEW] = DatabasePassword()
    """Where the user's generated password is stored, and when it is rotated."""


class Bucket(Part):
    """An Object Storage bucket."""

    creation_fields = ("versioning",)

    id: BucketName | None = None
    """The name of an existing bucket. By default, one named <foundation>-<key>-<start of the project ID> is created,
    because bucket names are global."""
    versioning: Annotated[Flag, NO_REVIEW] = False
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
    database: Annotated[Database | None, NO_REVIEW] = None
    """A managed PostgreSQL database. It is protected from deletion, along with its password and network."""
    buckets: Annotated[dict[Name, Bucket], NO_REVIEW] = Field(default_factory=dict)
    """Object Storage buckets, keyed by purpose. They are protected from deletion."""
    registry: Annotated[Registry | None, NO_REVIEW] = None
    """A private Container Registry namespace. Use `{}` to create one. It is protected, but `destroy` erases it."""
    secrets: Annotated[dict[Name, SecretContainer], NO_REVIEW] = Field(default_factory=dict)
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


def _check_network_present(foundation: Foundation) -> Iterator[Finding]:
    """Require a network for the gateway, which would route nothing, and for the database, which would be public."""
    for name in ("gateway", "database"):
        if getattr(foundation, name) and not foundation.network:
            message, hint = "requires a private network", "add foundation.network"
            yield Finding.at(("foundation", name), NOTHING, message, hint)


def _check_existing_resources(foundation: Foundation) -> Iterator[Finding]:
    """Reject creation settings on a resource that has an ID, because an existing resource is not modified."""
    for path, part in _parts(foundation):
        for name in part.creation_fields if part.id else ():
            if name in part.model_fields_set:
                key = str(type(part).model_fields[name].alias)
                message = f"applies only to a new resource, but {format_path(path)}.id names an existing one"
                yield Finding.at((*path, key), NOTHING, message, "remove one of them")


def _check_new_gateway(foundation: Foundation) -> Iterator[Finding]:
    """Require a public and a private address for a new gateway."""
    gateway, network = foundation.gateway, foundation.network
    if not gateway or not network or gateway.id:
        return
    if not gateway.ip:
        hint = "set the ID of its public address (`scw vpc-gw ip list`), or set foundation.gateway.id"
        yield Finding.at((*_GATEWAY, "ip"), NOTHING, "is required to create the gateway", hint)
    if not gateway.inside:
        message = "is required to attach the gateway to the private network"
        yield Finding.at((*_GATEWAY, "inside"), NOTHING, message, f"use a free address, such as {network.subnet[2]}")


def _check_gateway_zone(foundation: Foundation) -> Iterator[Finding]:
    """Reject a gateway in a zone where Scaleway offers none."""
    if foundation.gateway:
        yield from check_offers_gateways(("foundation", "zone"), foundation.zone)


def _check_private_addresses(foundation: Foundation) -> Iterator[Finding]:
    """Require private addresses to be unique, inside the subnet and not reserved by Scaleway."""
    if not foundation.network:
        return
    subnet, addresses = foundation.network.subnet, dict(_addresses(foundation))
    for path, address in addresses.items():
        if address in subnet:
            yield from check_not_reserved(path, address, subnet)
        else:
            yield Finding.at(path, address, f"is outside the private network {subnet}", "use an address inside it")
    if len(set(addresses.values())) < len(addresses):
        yield Finding.at(path, address, "is also the gateway's address", "use another address")


def _check_fixed_database_address(foundation: Foundation) -> Iterator[Finding]:
    """Warn about a fixed database address, which Scaleway's IPAM, DNS and routing do not know."""
    if foundation.database and foundation.database.address:
        message = "is unknown to Scaleway's IPAM, so it may be unreachable or be given to a load balancer"
        hint = "remove the key, and give applications the address in the stack output foundation"
        yield Finding.at(("foundation", "database", "address"), foundation.database.address, message, hint)


def _addresses(foundation: Foundation) -> Iterator[tuple[Path, IPv4Address]]:
    if foundation.gateway and foundation.gateway.inside:
        yield (*_GATEWAY, "inside"), foundation.gateway.inside
    if foundation.database and foundation.database.address:
        yield ("foundation", "database", "address"), foundation.database.address


def _parts(foundation: Foundation) -> Iterator[tuple[Path, Part]]:
    """Yield every resource that has creation settings, with its path."""
    for name in ("network", "gateway", "database"):
        if part := getattr(foundation, name):
            yield ("foundation", name), part
    for name, bucket in foundation.buckets.items():
        yield ("foundation", "buckets", name), bucket


RULES: tuple[Rule[Foundation], ...] = (
    Rule(_check_network_present, reads=(("foundation", "network"),)),
    Rule(_check_existing_resources),
    Rule(_check_new_gateway, reads=((*_GATEWAY, "*"), _SUBNET)),
    Rule(_check_gateway_zone, reads=(("foundation", "zone"),)),
    Rule(_check_private_addresses, reads=(_SUBNET,)),
    Rule(_check_fixed_database_address, warning=True),
)


class FoundationRoot(Model):
    """Wraps the foundation, so that the path of every finding starts with ``foundation``."""

    foundation: Foundation


def load_foundation(raw: object) -> Foundation:
    """Validate the ``foundation`` value of a stack file. Raise TopologyError with all of its errors."""
    draft = Draft({"foundation": raw})
    errors, root = parse(draft, FoundationRoot)
    if root is not None:
        errors += run_rules(RULES, root.foundation, draft)[0]
    errors += find_plaintext_secrets(draft.raw, key_tree(FoundationRoot))
    misplaced = find_misplaced(draft.raw, key_tree(FoundationRoot))
    if errors or misplaced or root is None:
        raise TopologyError(with_misplaced(misplaced, dict.fromkeys(errors)))
    return root.foundation


def foundation_warnings(foundation: Foundation) -> list[Finding]:
    return [finding for rule in RULES if rule.warning for finding in rule.check(foundation)]


def foundation_mismatches(topology: Topology, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Yield the cluster settings that contradict its foundation's stack file or outputs."""
    settings = topology.platform
    assert isinstance(settings, ScalewaySettings)  # noqa: S101 - only Scaleway has foundations
    if settings.project != foundation.project:
        message = f"differs from the foundation's project {foundation.project}"
        yield Finding.at(("platform", "project"), settings.project, message, "use the foundation's project")
    if settings.region != foundation.region:
        message = f"is not in the foundation's region {foundation.region}"
        yield Finding.at(("platform", "zone"), settings.zone, message, "use a zone in that region")
    if foundation.gateway and settings.gateway.address != foundation.gateway.address:
        message = f"differs from the foundation's gateway address {foundation.gateway.address}"
        yield Finding.at(("platform", "gateway", "address"), settings.gateway.address, message, "use that address")
    yield from _check_forward_zone(settings, foundation)
    (nodes,) = topology.network.nodes
    path = ("platform", "foundation")
    if not foundation.network:
        message, hint = "has no private network for the nodes", "add foundation.network to its stack file"
        yield Finding.at(path, settings.foundation, message, hint)
    elif not foundation.gateway:
        message = "has no gateway, so the nodes cannot reach any registry"
        hint = "add foundation.gateway to its stack file, with an id if the gateway already exists"
        yield Finding.at(path, settings.foundation, message, hint)
    if foundation.network and nodes != foundation.network.subnet:
        message = f"differs from the foundation's private network {foundation.network.subnet}"
        yield Finding.at(("network", "nodes"), nodes, message, "use that network")
    if (bucket := settings.bucket_of(topology.name)) in _bucket_names(foundation):
        message = "is the name of one of the foundation's buckets, and the cluster empties its bucket when destroyed"
        yield Finding.at(("platform", "imageBucket"), bucket, message, "set another name")
    yield from _address_conflicts(topology, foundation)


def _check_forward_zone(settings: ScalewaySettings, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Reject port forwards on a gateway in another zone. Its rules are zonal, and are created in ``platform.zone``."""
    if not (settings.port_forward_mode and foundation.gateway):
        return
    zone = foundation.zone if isinstance(foundation, Foundation) else foundation.gateway.id.partition("/")[0]
    if zone != settings.zone and region_of(zone) == settings.region:
        message = f"is not {zone}, the zone of the foundation's gateway, so no port can be forwarded"
        hint = f"use {zone}, and give the nodes `zone: {settings.zone}`; or set platform.talosApi.open to false"
        yield Finding.at(("platform", "zone"), settings.zone, message, hint)


def _bucket_names(foundation: Foundation | Outputs) -> set[str]:
    if isinstance(foundation, Outputs):
        return set(foundation.buckets.values())
    return {bucket_name(foundation, key) for key in foundation.buckets}


def _address_conflicts(topology: Topology, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Report addresses that the foundation already uses. Scaleway would do so only after creating everything else."""
    in_use = {foundation.gateway.inside: "gateway"} if foundation.gateway else {}
    in_use |= {foundation.database.address: "database"} if foundation.database else {}
    for path, address in addresses_to_reserve(topology):
        if address in in_use:
            yield Finding.at(path, address, f"is used by the foundation's {in_use[address]}", "use a free address")
