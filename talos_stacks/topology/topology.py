"""The whole of what is wanted of one cluster, as one frozen value."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated, Any

from pydantic import AfterValidator, Field, PrivateAttr, ValidationInfo, field_validator

from talos_stacks.findings import Finding, Path
from talos_stacks.topology.endpoint import Endpoint
from talos_stacks.topology.kubeadm import Kubeadm, KubeadmNode
from talos_stacks.topology.link import Link
from talos_stacks.topology.manifests import Manifests
from talos_stacks.topology.migration import Move
from talos_stacks.topology.model import Data, Model
from talos_stacks.topology.network import ClusterNetwork
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.quorum import Loss
from talos_stacks.topology.role import ROLES, OwnRole, OwnRoleName, Role
from talos_stacks.topology.settings import (
    ApiServer,
    Architecture,
    Backup,
    Bootstrap,
    Firewall,
    Image,
    Kubelet,
    Rollout,
    Secrets,
    Versions,
    Waiver,
)
from talos_stacks.topology.types import EndpointValue, Flag, Https, Name
from talos_stacks.topology.zone_network import Site, Zone
from talos_stacks.versions import Version

API_PORT = 6443
DEFAULT_IMAGE = "default"


def _without_workers(data: dict[str, Any]) -> bool:
    return all(node.is_controlplane for node in data["nodes"] if not node.retire)


def _with_default(images: dict[str, Image]) -> dict[str, Image]:
    return images if DEFAULT_IMAGE in images else {DEFAULT_IMAGE: Image(), **images}


IMAGE_FACTORY = "https://factory.talos.dev"
"""The one of Talos's makers."""


class Topology(Model):
    """A cluster. Made by `topology.load` only, which has checked it: no rule is broken in a topology one can hold."""

    name: Name = Field(examples=["homelab"])
    """The cluster's name."""
    versions: Versions
    """What runs. All three are required: a version left out would be whatever a plugin takes for the newest."""
    architecture: Architecture = "amd64"
    """The processors of the nodes; an image can have others."""
    secrets: Secrets = Field(default_factory=lambda: Secrets(generate=True))
    """Where the machine secrets come from; new ones unless they are imported."""
    endpoint_given: EndpointValue | None = Field(default=None, alias="endpoint")
    """The URL of the Kubernetes API; https://<vip>:6443 when left out, on a single control plane its own address."""
    network: ClusterNetwork
    """The networks."""
    api_server: ApiServer = ApiServer()
    """Settings of kube-apiserver."""
    kubelet: Kubelet = Kubelet()
    """Settings of the kubelets."""
    manifests: Manifests = Manifests()
    """What control planes make in Kubernetes beside Talos's own objects."""
    firewall: Firewall | None = None
    """Who may open a connection to a node; everybody when left out."""
    image_factory: Https = IMAGE_FACTORY
    """The Image Factory that boot images and installers come from."""
    images: Annotated[dict[Name, Image], AfterValidator(_with_default)] = Field(default={}, validate_default=True)
    """Images by name. default is what a node gets that names none; without an entry it is plain Talos."""
    zones: dict[Name, Zone] = Field(default_factory=dict)
    """Zones by name. With two or more, the loss of any one must leave a majority of etcd."""
    roles: dict[OwnRoleName, OwnRole] = Field(default_factory=dict)
    """Roles of your own by name, beside controlplane, system and worker."""
    platform: Platform
    """What the machines run on; kind chooses it."""
    nodes: tuple[Node, ...] = Field(min_length=1)
    """The machines. Where the topology is loaded, those that are to retire or join later are not among them."""
    kubeadm: Kubeadm | None = None
    """A running kubeadm cluster that the nodes take over, one after the other."""
    allow_scheduling_on_control_planes: Flag = Field(default_factory=_without_workers)
    """Whether control planes run ordinary pods; by default only where there is no worker."""
    bootstrap_node: Name | None = None
    """The control plane that starts etcd, once; the first of the list at creation when left out."""
    bootstrap_given: Bootstrap | None = Field(default=None, alias="bootstrap")
    """How etcd starts when the cluster is created; empty when left out."""
    rollout: Rollout = Rollout()
    """How changes are rolled out to running machines."""
    backup: Backup | None = None
    """Where snapshots of etcd are kept. Without it none is taken before an upgrade, and up says so."""
    data: Data = Field(default_factory=dict)
    """Values of your own for all templates."""
    waivers: tuple[Waiver, ...] = ()
    """Findings of the checks that are right here, each with its reason. What is wrong in this file cannot be waived."""

    _warnings: tuple[Finding, ...] = PrivateAttr(default=())
    _places: tuple[Path, ...] = PrivateAttr(default=())
    _written: tuple[Node, ...] = PrivateAttr(default=())

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """What is allowed and worth a second look."""
        return self._warnings

    @field_validator("nodes")
    @classmethod
    def _know_their_roles(cls, nodes: tuple[Node, ...], info: ValidationInfo) -> tuple[Node, ...]:
        own = info.data.get("roles", {})
        for node in nodes:
            if node.role not in ROLES:  # one that is faulty itself is not among them
                node._own_role = own.get(node.role, OwnRole()).named(node.role)
        return nodes

    @property
    def known_roles(self) -> tuple[Role, ...]:
        """The roles that every stack has, and those of this one."""
        return (*ROLES.values(), *(own.named(name) for name, own in self.roles.items()))

    def of_those_that_stay(self) -> Topology:
        """Return the topology without the nodes that are to retire, or to join later; it remembers them."""
        later = self.move.later if self.move else ()
        nodes = tuple(node for node in self.nodes if not node.retire and node not in later)
        staying = self.model_copy(update={"nodes": nodes})
        staying._written = self.nodes
        return staying

    @property
    def retiring(self) -> tuple[Node, ...]:
        """The nodes that are to leave the cluster, in the order of the file."""
        return tuple(node for node in self._written if node.retire)

    @property
    def move(self) -> Move | None:
        """How the nodes take over the kubeadm cluster; None without one."""
        if self.kubeadm is None:
            return None
        return Move(tuple(node for node in self._written or self.nodes if not node.retire), self.kubeadm)

    def place_of(self, node: Node) -> Path:
        """Where a node is written in the file; those of a range are at one place."""
        index = (self._written or self.nodes).index(node)
        return self._places[index] if self._places else ("nodes", index)

    @property
    def controlplanes(self) -> tuple[Node, ...]:
        """The control planes that stay, in the order of the file."""
        return tuple(node for node in self.nodes if node.is_controlplane and not node.retire)

    @property
    def members(self) -> tuple[Node | KubeadmNode, ...]:
        """The machines that may be members of etcd: the control planes that stay, and kubeadm's until they go."""
        return (*self.controlplanes, *(self.move.control_planes if self.move else ()))

    @property
    def workers(self) -> tuple[Node, ...]:
        """The workers that stay, in the order of the file."""
        return tuple(node for node in self.nodes if not node.is_controlplane and not node.retire)

    @property
    def endpoint(self) -> Endpoint:
        """Where the Kubernetes API is reached."""
        if self.endpoint_given:
            return self.endpoint_given
        return Endpoint(str(self.network.vip or self.controlplanes[0].address), API_PORT)

    @property
    def family(self) -> int:
        """The family of IP over which machines are reached: 4 or 6."""
        return self.nodes[0].address.version

    @property
    def talosconfig_endpoints(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """Where talosctl connects: the control planes' own addresses, never the VIP, which needs etcd to be there."""
        return tuple(node.address for node in self.controlplanes)

    @property
    def talosconfig_nodes(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """What talosctl can speak to: all nodes, control planes first."""
        return tuple(node.address for node in (*self.controlplanes, *self.workers))

    @property
    def bootstrap(self) -> Node:
        """The control plane that starts etcd when the cluster is created."""
        return self.node(self.bootstrap_node) if self.bootstrap_node else self.controlplanes[0]

    def node(self, name: str) -> Node:
        """The node of that name; KeyError without one."""
        for node in self.nodes:
            if node.name == name:
                return node
        raise KeyError(name)

    def nodes_in(self, zone: str) -> tuple[Node, ...]:
        """The nodes of a zone, in the order of the file."""
        return tuple(node for node in self.nodes if node.zone == zone and not node.retire)

    @property
    def losses(self) -> tuple[Loss, ...]:
        """What the loss of each zone leaves of etcd's quorum; nothing for a single zone, which claims nothing."""
        zones = [zone for zone in self.zones if self.nodes_in(zone)]
        total = len(self.controlplanes)
        losses = [Loss(zone, sum(node.zone == zone for node in self.controlplanes), total) for zone in zones]
        return tuple(losses) if len(losses) > 1 else ()

    @property
    def storage_losses(self) -> tuple[Loss, ...]:
        """The same for the storage cluster, in which each storage zone has one vote."""
        voting = [name for name, zone in self.zones.items() if zone.storage]
        return tuple(Loss(zone, 1, len(voting)) for zone in voting) if len(self.zones) > 1 else ()

    @property
    def sites(self) -> tuple[tuple[Path, Site], ...]:
        """The network and the zones, each with its place in the file."""
        return (("network",), self.network), *((("zones", name), zone) for name, zone in self.zones.items())

    def site_of(self, node: Node) -> Site:
        """The settings of the place a node is in: its zone's, and what that leaves out as the network has it.

        Registry mirrors are those of the zone that `registryMirrorsOf` names, where the zone has that.
        """
        zone = self.zones.get(node.zone or "")
        if zone is None:
            return self.network
        lender = self.zones.get(zone.registry_mirrors_of or "")
        site = zone.over(self.network)
        return site.model_copy(update={"registry_mirrors": lender.registry_mirrors}) if lender else site

    def link_of(self, node: Node) -> Link | None:
        """How a node is connected, where more is known of it than the name of one port."""
        return self.platform.link_of(node)

    def image_of(self, node: Node) -> Image:
        """The image a node boots and installs."""
        return self.images[node.image]

    def talos_of(self, node: Node) -> Version:
        """The Talos release that a node is to run."""
        return self.talos_in(self.image_of(node))

    def talos_in(self, image: Image) -> Version:
        """The Talos release of an image: its own, or that of the cluster."""
        return image.talos or self.versions.talos

    def place_of_talos(self, node: Node) -> Path:
        """Where the stack file says so."""
        return ("images", node.image, "talos") if self.image_of(node).talos else ("versions", "talos")

    def architecture_of(self, node: Node) -> Architecture:
        """The processors of a node."""
        return self.image_of(node).architecture or self.architecture

    def installs(self, node: Node) -> bool:
        """Whether the topology says which Talos a node runs; not where a waiver lets a patch name another installer."""
        return not any(waiver.check == "installer" and waiver.node in (None, node.name) for waiver in self.waivers)

    def interface_of(self, node: Node) -> str | None:
        """The name of a node's interface: its link's, its own, the network's, the platform's; None without any."""
        if link := self.link_of(node):
            return link.name
        return node.interface or self.network.interface or self.platform.default_interface

    def home_of(self, address: IPv4Address | IPv6Address) -> IPv4Network | IPv6Network | None:
        """The subnet an address is in: a zone's, else a node network; None outside of all."""
        routed = (network for zone in self.zones.values() for network in zone.networks)
        return next((network for network in routed if address in network), self.network.network_of(address))

    def with_prefix(self, address: IPv4Address | IPv6Address) -> str:
        """Return a node's address with the prefix length of the subnet that holds it: ``192.168.1.121/24``."""
        network = self.home_of(address)
        if network is None:
            raise ValueError(f"{address} is in no node network")
        return f"{address}/{network.prefixlen}"
