"""The cluster's networks: node, pod and service subnets, the VIP and the CNI."""

from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.ip_families import Addresses
from talos_stacks.topology.model import ADDRESS, Model
from talos_stacks.topology.types import AnyNetwork, Domain, Flag, Integer, Interface, OneOrMany, distinct
from talos_stacks.topology.unknown_values import OutputKind
from talos_stacks.topology.zone_network import Site

DEFAULT_SUBNETS = {
    "podSubnets": {4: "10.244.0.0/16", 6: "fc00:db8:10::/56"},
    "serviceSubnets": {4: "10.96.0.0/12", 6: "fc00:db8:20::/112"},
}
"""Talos's defaults, by IP version."""


def _default(key: str) -> Callable[[dict[str, Any]], tuple[IPv4Network | IPv6Network]]:
    """Return a factory for a default subnet, which is IPv6 if all node networks are IPv6."""
    return lambda data: (ip_network(DEFAULT_SUBNETS[key][min(network.version for network in data["nodes"])]),)


def _kube_proxy_follows_cni(data: dict[str, Any]) -> bool:
    return bool(data["cni"] != "none")


Ports = Annotated[tuple[Annotated[Integer, Field(ge=1, le=65535)], ...], AfterValidator(distinct)]


class CniPorts(Model):
    """The traffic that the CNI sends between nodes."""

    tcp: Ports = Field(default=(), examples=[[179, 5473]])
    """The TCP ports to allow between nodes."""
    udp: Ports = Field(default=(), examples=[[4789]])
    """The UDP ports to allow between nodes."""
    ipip: Flag = False
    """Allow IP-in-IP traffic, which Calico uses by default. This cannot be combined with `firewall`."""


class ClusterNetwork(Site):
    """Cluster-wide network settings. A zone can override the gateway, DNS, NTP, proxy and registry mirrors."""

    nodes: Annotated[tuple[AnyNetwork, ...], OneOrMany(), OutputKind.NODE_NETWORK] = Field(
        min_length=1, examples=["192.168.1.0/24"]
    )
    """The network that the node addresses are in, or a list of networks. The kubelet and etcd use only addresses from
    these networks. With `platform.talosPlatform`, `auto` stands for the nodes' own addresses, which a cloud may take
    from any network, and turns on `exactAddresses`."""
    vip_given: Annotated[Addresses | None, ADDRESS] = Field(default=None, alias="vip")
    """A layer-2 virtual IP that the control plane nodes share for the Kubernetes API, never for the Talos API. For
    dual-stack, list one IPv4 and one IPv6 address in the same order as the node addresses; each fails over separately.
    """
    interface: Interface | None = None
    """The name of the primary network interface, if it is the same on all nodes. Needed only on platforms that do not
    determine the name."""
    cni: Literal["flannel", "none"] = "flannel"
    """The CNI that Talos installs. Use none to install Cilium or another CNI yourself."""
    cni_ports: CniPorts | None = None
    """The CNI traffic that the firewall and security groups allow between nodes. Defaults to Flannel's ports, or with
    `cni: none` to Cilium's default ports and those that the settings of its chart or manifest need."""
    kube_proxy: Flag = Field(default_factory=_kube_proxy_follows_cni)
    """Run kube-proxy. Defaults to true with Flannel, and to false with `cni: none`."""
    pod_subnets: tuple[AnyNetwork, ...] = Field(default_factory=_default("podSubnets"), min_length=1)
    """One pod subnet, or one per IP family in the order of the node addresses; fixed once the cluster exists. Defaults
    to 10.244.0.0/16, or to fc00:db8:10::/56 if the node networks are IPv6 only."""
    service_subnets: tuple[AnyNetwork, ...] = Field(default_factory=_default("serviceSubnets"), min_length=1)
    """The service subnets, with the same families and order as `podSubnets`; fixed once the cluster exists. Defaults
    to 10.96.0.0/12, or to fc00:db8:20::/112 if the node networks are IPv6 only."""
    dns_domain: Domain = "cluster.local"
    """The cluster's DNS domain, which is the suffix of Service names."""
    discovery: Flag = True
    """Let nodes find each other through the hosted Talos discovery service."""
    exact_addresses: Flag = False
    """Let the kubelet and etcd use only each node's own `address`, and no other in `nodes`. Set it if a program such
    as kube-vip adds addresses to the nodes' links. A change reboots the control plane nodes, one at a time."""

    @property
    def vips(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The VIPs, at most one per IP family."""
        return self.vip_given or ()

    @property
    def vip(self) -> IPv4Address | IPv6Address | None:
        """The first VIP."""
        return self.vips[0] if self.vips else None

    def network_of(self, address: IPv4Address | IPv6Address) -> IPv4Network | IPv6Network | None:
        """Return the node network that contains ``address``, or None."""
        return next((network for network in self.nodes if address in network), None)
