"""The networks of a cluster: where nodes, pods and services live, and who carries the API's address."""

from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.ip_families import Addresses
from talos_stacks.topology.model import Model
from talos_stacks.topology.types import AnyNetwork, Domain, Flag, Interface, OneOrMany, Whole, distinct
from talos_stacks.topology.zone_network import Site

DEFAULT_SUBNETS = {
    "podSubnets": {4: "10.244.0.0/16", 6: "fc00:db8:10::/56"},
    "serviceSubnets": {4: "10.96.0.0/12", 6: "fc00:db8:20::/112"},
}
"""Talos's own, by family of IP."""


def _default(key: str) -> Callable[[dict[str, Any]], tuple[IPv4Network | IPv6Network]]:
    """Where all nodes have IPv6 addresses alone, so have pods and services."""
    return lambda data: (ip_network(DEFAULT_SUBNETS[key][min(network.version for network in data["nodes"])]),)


def _kube_proxy_follows_cni(data: dict[str, Any]) -> bool:
    return bool(data["cni"] != "none")


Ports = Annotated[tuple[Annotated[Whole, Field(ge=1, le=65535)], ...], AfterValidator(distinct)]


class CniPorts(Model):
    """What a CNI sends from node to node."""

    tcp: Ports = Field(default=(), examples=[[179, 5473]])
    """TCP ports."""
    udp: Ports = Field(default=(), examples=[[4789]])
    """UDP ports."""
    ipip: Flag = False
    """Whether pods talk in IPIP packets, as Calico's do where it is not told otherwise."""


class ClusterNetwork(Site):
    """What the nodes share of the network. Rules check that the networks are disjoint and hold what they should.

    A zone may have its own gateway, DNS, NTP, proxy and registry mirrors.
    """

    nodes: Annotated[tuple[AnyNetwork, ...], OneOrMany()] = Field(min_length=1, examples=["192.168.1.0/24"])
    """The network of the nodes' addresses, one or a list of them. kubelet and etcd use addresses from here only."""
    vip_given: Addresses | None = Field(default=None, alias="vip")
    """A layer-2 address that the control planes hold in turn, for the Kubernetes API only; or a list of one of IPv4 and
    one of IPv6, in the order of the nodes' own, each of which moves by itself. Never for the Talos API."""
    interface: Interface | None = None
    """The nodes' network interface, where it is the same on all and the platform does not decide its name."""
    cni: Literal["flannel", "none"] = "flannel"
    """Who connects pods: Talos's flannel, or none where Cilium or another one is installed afterwards."""
    cni_ports: CniPorts | None = None
    """What nodes let in from each other for the CNI; when left out what flannel needs, or with cni: none Cilium."""
    kube_proxy: Flag = Field(default_factory=_kube_proxy_follows_cni)
    """Whether kube-proxy runs; by default only with a CNI of Talos's own."""
    pod_subnets: tuple[AnyNetwork, ...] = Field(default_factory=_default("podSubnets"), min_length=1)
    """Networks of the pods: one, or one of IPv4 and one of IPv6, in the order of the nodes' own addresses. Talos's
    default when left out: that of IPv6 where network.nodes has no other."""
    service_subnets: tuple[AnyNetwork, ...] = Field(default_factory=_default("serviceSubnets"), min_length=1)
    """Networks of the services, in the same families and order as the pods'."""
    dns_domain: Domain = "cluster.local"
    """The cluster's DNS domain."""
    discovery: Flag = True
    """Whether nodes find each other through the hosted discovery service."""

    @property
    def vips(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The shared addresses, one for each family at most."""
        return self.vip_given or ()

    @property
    def vip(self) -> IPv4Address | IPv6Address | None:
        """The first of them."""
        return self.vips[0] if self.vips else None

    def network_of(self, address: IPv4Address | IPv6Address) -> IPv4Network | IPv6Network | None:
        """The node network that holds ``address``; None outside of all."""
        return next((network for network in self.nodes if address in network), None)
