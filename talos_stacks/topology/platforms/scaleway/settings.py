"""Scaleway: Instances made from the Image Factory's scaleway image, in a private network without public addresses."""

from collections.abc import Mapping
from ipaddress import IPv4Address
from typing import Annotated, ClassVar, Literal

from pydantic import Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.node import Door, Node, Platform
from talos_stacks.topology.platforms.scaleway.node import BlockVolume, FilesystemVolume, Id, RootVolume, ScalewayNode
from talos_stacks.topology.role import MachineType
from talos_stacks.topology.types import Address, Text, matching, typed
from talos_stacks.topology.volume import LocalVolume, SizedDisk, Volume

_ZONE = r"[a-z]{2}-[a-z]{3}-[1-9]"
_BUCKET = r"[a-z0-9]([a-z0-9-]{1,61}[a-z0-9])"
_STACK = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}"
_STACK_CURE = "write it as in Pulumi.<name>.yaml"
_BUCKET_CURE = "use 3 to 63 small letters, digits and hyphens"

Zone = Annotated[str, *typed(matching(_ZONE, "a zone of Scaleway", "write one such as fr-par-1"), "fr-par-1", _ZONE)]
StackName = Annotated[str, *typed(matching(_STACK, "the name of a stack", _STACK_CURE), "staging-foundation", _STACK)]
Bucket = Annotated[str, *typed(matching(_BUCKET, "the name of a bucket", _BUCKET_CURE), "talos-images", _BUCKET)]
Policy = Literal["enforced", "optional"]


def region_of(zone: str) -> str:
    """Return the region that a zone is in."""
    return zone.rpartition("-")[0]


class Gateway(Model):
    """The public gateway: the only way out of the private network, and into it."""

    address: Address = Field(examples=["203.0.113.10"])
    """Its public address. It is in the certificates of the machines, so it is reserved before they are made."""
    ip: Id | None = None
    """The id of that address (`scw vpc-gw ip create`). The gateway is made with it, unless platform.foundation or
    platform.privateNetwork has one already."""
    type: Text = "VPC-GW-S"
    """The type of the gateway, where it is made."""
    id: Id | None = None
    """The id of the gateway of platform.privateNetwork, for talosApi.open: true."""


class TalosApi(Model):
    """The way to the machines from outside of the private network: ports of the gateway, open to the whole Internet."""

    open: Door = False
    """Whether they are open: true as long as it stands here, during-up while `make up` is at work. Machines are reached
    through them then, and at their private addresses otherwise."""


class PlacementGroups(Model):
    """Whether the Instances of a role must be on hosts of their own (enforced), or where there are enough."""

    controlplane: Policy = "enforced"
    """Control planes: two on one host are two votes of etcd that go down together."""
    worker: Policy = "optional"
    """Workers."""

    def mode_of(self, machine_type: MachineType) -> Policy:
        """The mode for machines of a type."""
        return self.controlplane if machine_type == "controlplane" else self.worker


class ScalewaySettings(Platform):
    """One project in one zone. Who asks is scalewayAccessKey with scalewaySecretKey in the stack's encrypted
    configuration."""

    image_platform: ClassVar[str] = "scaleway"
    default_interface: ClassVar[str | None] = "eth1"

    kind: Literal["scaleway"]
    """Instances of Scaleway."""
    project: Id = Field(examples=["2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"])
    """The id of the project that everything is in."""
    zone: Zone = Field(examples=["fr-par-1"])
    """The zone that everything is in, with its region."""
    foundation: StackName | None = Field(default=None, examples=["staging-foundation"])
    """The stack whose foundation the machines stand on, this one where the same file has it: in its private network,
    behind its gateway. Without it a cluster has a private network of its own."""
    vpc: Id | None = None
    """The VPC in which the private network is made. One is made too when left out."""
    private_network: Id | None = None
    """A private network that exists, with the addresses of network.nodes and a gateway that pushes its default route.
    One is made when left out."""
    gateway: Gateway
    """The public gateway."""
    talos_api: TalosApi = TalosApi()
    """The way to the machines from outside."""
    load_balancer: Text | None = Field(default=None, examples=["LB-S"])
    """The type of the private load balancer to make for the Kubernetes API, at the address in
    apiServer.loadBalancers."""
    placement_groups: PlacementGroups = PlacementGroups()
    """How Instances are spread over hosts. An Instance enters its group when it is made."""
    root_volume: RootVolume = RootVolume(size=20)
    """The volume that each Instance boots from, where a node names no other."""
    image_bucket: Bucket | None = None
    """The name of the bucket that boot images are imported from, which is made. Names are shared with all of Scaleway:
    <cluster>-images-<beginning of the project> when left out."""

    @property
    def leases(self) -> bool:
        """The private network reserves an address for each Instance."""
        return True

    @property
    def region(self) -> str:
        """The region of the zone."""
        return region_of(self.zone)

    @property
    def stands_on(self) -> str | None:
        """As the stack file says."""
        return self.foundation

    @property
    def makes_a_network(self) -> bool:
        """Whether the cluster has a private network of its own, with a gateway."""
        return self.foundation is None and self.private_network is None

    @property
    def entrances(self) -> tuple[IPv4Address, ...]:
        """The gateway."""
        return (self.gateway.address,)

    @property
    def door(self) -> Door:
        """As the stack file says."""
        return self.talos_api.open

    def bucket_of(self, cluster: str) -> str:
        """The name of the bucket for boot images."""
        return self.image_bucket or f"{cluster}-images-{self.project[:8]}"

    def root_volume_of(self, node: Node) -> RootVolume:
        """The volume that an Instance boots from."""
        return (node.root_volume if isinstance(node, ScalewayNode) else None) or self.root_volume

    def ephemeral_of(self, node: Node) -> SizedDisk | None:
        """The volume for /var."""
        found = node.ephemeral if isinstance(node, ScalewayNode) else None
        return _disk(found) if found else None

    def volumes_of(self, node: Node) -> Mapping[str, LocalVolume]:
        """The volumes of an Instance by name."""
        found = node.volumes if isinstance(node, ScalewayNode) else {}
        return {name: _local(name, volume) for name, volume in found.items()}


def _disk(volume: BlockVolume) -> SizedDisk:
    return SizedDisk(volume.size, "GB")


def _local(name: str, volume: FilesystemVolume) -> LocalVolume:
    # A little less than the volume: some of a disk is the partition table's.
    wanted = Volume.model_construct(disk=name, min_size=f"{volume.size * 99 // 100}GB", filesystem=volume.filesystem)
    return LocalVolume(name, wanted, _disk(volume))
