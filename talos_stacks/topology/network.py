"""The cluster's networks: IP families, subnets, the VIP, the CNI, and the settings that a zone can override."""

from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network
from typing import Annotated, Any, Literal
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from talos_stacks.topology.marks import NO_REVIEW, Affects
from talos_stacks.topology.model import ADDRESS, Data, Model, TemplateData, reject
from talos_stacks.topology.types import (
    AnyAddress,
    AnyNetwork,
    Domain,
    Flag,
    Host,
    Integer,
    Interface,
    Name,
    OneOrMany,
    Text,
    distinct,
    parse_https,
    parse_proxy,
    typed,
    with_pattern,
)
from talos_stacks.topology.unknown_values import OutputKind

_REGISTRY = r"(?!index\.docker\.io$)(\*|[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?)"
_REGISTRY_HINT = "use the name as it appears in image references, such as docker.io"

DEFAULT_SUBNETS = {
    "podSubnets": {4: "10.244.0.0/16", 6: "fc00:db8:10::/56"},
    "serviceSubnets": {4: "10.96.0.0/12", 6: "fc00:db8:20::/112"},
}
"""Talos's defaults, by IP version."""


def _one_per_family[T: (IPv4Address | IPv6Address, IPv4Network | IPv6Network)](values: tuple[T, ...]) -> tuple[T, ...]:
    """Reject an empty list, and two values of the same IP family."""
    hint = "use one value, or one IPv4 and one IPv6 value"
    if not values:
        reject("is an empty list", hint, hidden=True)
    if len({value.version for value in values}) < len(values):
        reject(f"has more than one value of the same IP family: {', '.join(map(str, values))}", hint, hidden=True)
    return values


def _reject_link_local(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    if address.version == 6 and address.is_link_local:
        reject("is link-local, so it is only reachable on its own link", "use a routable address, such as fd00::121")
    return address


def is_on_link(gateway: IPv4Address | IPv6Address, network: IPv4Network | IPv6Network) -> bool:
    """Return whether a gateway is on-link for a network. IPv6 gateways often have a link-local address."""
    return gateway in network or (gateway.version == network.version == 6 and gateway.is_link_local)


_RoutableAddress = Annotated[AnyAddress, AfterValidator(_reject_link_local)]
Addresses = Annotated[
    tuple[_RoutableAddress, ...], OneOrMany(), AfterValidator(_one_per_family), OutputKind.ADDRESS_PER_FAMILY
]
Gateways = Annotated[
    tuple[AnyAddress, ...], OneOrMany(), AfterValidator(_one_per_family), OutputKind.ADDRESS_PER_FAMILY
]
Subnets = Annotated[tuple[AnyNetwork, ...], OneOrMany(), AfterValidator(_one_per_family)]


def _parse_mirror(raw: object) -> str:
    if isinstance(raw, str) and raw.startswith("http://"):
        hint = "set a mirror without TLS in a patch instead (docs/how-to/patch-recipes.md#mirror-with-a-path)"
        reject("is not an https:// URL", hint, hidden="@" in raw)
    return parse_https(raw)


MirrorUrl = Annotated[str, *typed(_parse_mirror, "https://example.net", r"https://.+"), OutputKind.URL]
ProxyUrl = Annotated[str, *typed(parse_proxy, "http://proxy.example.net:3128"), OutputKind.URL]
Registry = Annotated[str, *with_pattern(_REGISTRY, "a registry name", _REGISTRY_HINT)]
"""A registry name as used in image references, or ``*`` for all other registries."""
Mirrors = dict[Registry, Annotated[tuple[MirrorUrl, ...], Field(min_length=1), AfterValidator(distinct)]]


def path_of(mirror: str) -> str:
    """Return the path of a mirror URL, or "" if the registry is at the root of the host."""
    return urlsplit(mirror).path.rstrip("/")


class Proxy(Model):
    """The HTTP proxy for outbound connections from nodes."""

    http: Annotated[ProxyUrl | None, NO_REVIEW] = None
    """The proxy for http:// URLs, including its port."""
    https: Annotated[ProxyUrl | None, NO_REVIEW] = None
    """The proxy for https:// URLs, including its port."""
    no_proxy: Annotated[tuple[Text, ...], AfterValidator(distinct), NO_REVIEW] = ()
    """Extra hosts to reach without the proxy. The cluster's own networks, names and endpoint are always included."""

    @model_validator(mode="after")
    def _validate_not_empty(self) -> Proxy:
        if self.http is None and self.https is None:
            reject("has no proxy URL", "set http, https or both, or remove the key", hidden=True)
        return self


class Site(Model):
    """Network settings. A zone's settings default to those in ``network``, and those default to Talos's."""

    gateway_given: Annotated[Gateways | None, NO_REVIEW, Affects.LINKS] = Field(default=None, alias="gateway")
    """The default gateway for nodes with static addresses, or a list of one IPv4 and one IPv6 gateway. The IPv6 one can
    be omitted if routers advertise it."""
    nameservers: Annotated[tuple[AnyAddress, ...], AfterValidator(distinct), NO_REVIEW, Affects.OUTSIDE_SERVICES] = ()
    """The DNS servers for the nodes. A zone defaults to the value in `network`, and that to Talos's default."""
    time_servers: Annotated[tuple[Host, ...], AfterValidator(distinct), NO_REVIEW, Affects.TIME] = ()
    """The NTP servers for the nodes. A zone defaults to the value in `network`, and that to Talos's default, which
    needs NTS on TCP port 4460 from Talos 1.14."""
    proxy: Annotated[Proxy | None, NO_REVIEW, Affects.OUTSIDE_SERVICES] = None
    """The HTTP proxy for the nodes. A zone defaults to the value in `network`."""
    registry_mirrors: Annotated[Mirrors, NO_REVIEW, Affects.OUTSIDE_SERVICES] = Field(default_factory=dict)
    """Mirror URLs by registry, in order of preference. A URL with a path is used as is and must contain /v2; containerd
    appends /v2 to a URL without a path."""

    @property
    def gateways(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The default gateways, at most one per IP family."""
        return self.gateway_given or ()

    @property
    def gateway(self) -> IPv4Address | None:
        """The IPv4 default gateway."""
        return next((gateway for gateway in self.gateways if isinstance(gateway, IPv4Address)), None)

    @property
    def registries_with_paths(self) -> frozenset[str]:
        """The registries whose mirror URLs have a path, to which containerd must not append /v2."""
        return frozenset(name for name, mirrors in self.registry_mirrors.items() if any(map(path_of, mirrors)))

    def over(self, other: Site) -> Site:
        """Return these settings, with missing values taken from ``other``."""
        values = {key: getattr(self, key) or getattr(other, key) for key in Site.model_fields}
        gateways = {gateway.version: gateway for gateway in (*other.gateways, *self.gateways)}
        return Site.model_construct(**{**values, "gateway_given": tuple(gateways.values())})


class Zone(Site):
    """A site, rack or availability zone. With two or more, the cluster must survive the loss of any one."""

    network_given: Annotated[Subnets | None, NO_REVIEW, Affects.LINKS] = Field(default=None, alias="network")
    """The zone's own subnet within `network.nodes` if zones are routed, or a list of one IPv4 and one IPv6 subnet. Omit
    it if the zones share a network."""
    registry_mirrors_of: Annotated[Name | None, NO_REVIEW, Affects.OUTSIDE_SERVICES] = None
    """Use the registry mirrors of this other zone. Cannot be combined with `registryMirrors`."""
    storage: Annotated[Flag, NO_REVIEW, Affects.PROGRAM] = False
    """Whether the zone has a vote in the storage cluster's quorum, such as a Ceph monitor."""
    nodes: Annotated[Data, NO_REVIEW, Affects.PROGRAM] = Field(default_factory=dict)
    """Default values for any key of the zone's nodes. They override the role's, but not a node's own entry."""
    data: Annotated[TemplateData, NO_REVIEW, Affects.PROGRAM] = Field(default_factory=dict)
    """Free-form values for the patch templates of the zone's nodes."""

    @property
    def networks(self) -> tuple[IPv4Network | IPv6Network, ...]:
        """The zone's subnets, at most one per IP family."""
        return self.network_given or ()

    @property
    def network(self) -> IPv4Network | None:
        """The zone's IPv4 subnet."""
        return next((subnet for subnet in self.networks if isinstance(subnet, IPv4Network)), None)


@dataclass(frozen=True)
class Loss:
    """The loss of a zone (or a host) that holds ``held`` of ``total`` votes."""

    zone: str
    held: int
    total: int

    @property
    def left(self) -> int:
        """The number of votes that remain without the zone."""
        return self.total - self.held

    @property
    def majority(self) -> int:
        """The number of votes needed for quorum."""
        return self.total // 2 + 1

    @property
    def survives(self) -> bool:
        """Whether the remaining votes have quorum."""
        return self.left >= self.majority

    def words(self, votes: str) -> str:
        """Describe the loss: ``has 2 of 3 control plane nodes; losing it leaves 1, and quorum needs 2``."""
        return (
            f"has {self.held} of {self.total} {votes}; losing it leaves {self.left}, and quorum needs {self.majority}"
        )


def _default(key: str) -> Callable[[dict[str, Any]], tuple[IPv4Network | IPv6Network]]:
    """Return a factory for a default subnet, which is IPv6 if all node networks are IPv6."""
    return lambda data: (ip_network(DEFAULT_SUBNETS[key][min(network.version for network in data["nodes"])]),)


def _kube_proxy_follows_cni(data: dict[str, Any]) -> bool:
    return bool(data["cni"] != "none")


Ports = Annotated[tuple[Annotated[Integer, Field(ge=1, le=65535)], ...], AfterValidator(distinct)]


class CniPorts(Model):
    """The traffic that the CNI sends between nodes."""

    tcp: Annotated[Ports, NO_REVIEW] = Field(default=(), examples=[[179, 5473]])
    """The TCP ports to allow between nodes."""
    udp: Annotated[Ports, NO_REVIEW] = Field(default=(), examples=[[4789]])
    """The UDP ports to allow between nodes."""
    ipip: Annotated[Flag, NO_REVIEW] = False
    """Allow IP-in-IP traffic, which Calico uses by default. This cannot be combined with `firewall`."""


class ClusterNetwork(Site):
    """Cluster-wide network settings. A zone can override the gateway, DNS, NTP, proxy and registry mirrors."""

    nodes: Annotated[tuple[AnyNetwork, ...], OneOrMany(), OutputKind.NODE_NETWORK, NO_REVIEW, Affects.LINKS] = Field(
        min_length=1, examples=["192.168.1.0/24"]
    )
    """The network that the node addresses are in, or a list of networks. The kubelet uses only addresses from
    these networks. With `platform.talosPlatform`, `auto` stands for the nodes' own addresses, which a cloud may take
    from any network, and turns on `exactAddresses`."""
    vip_given: Annotated[Addresses | None, ADDRESS, NO_REVIEW, Affects.ENDPOINT] = Field(default=None, alias="vip")
    """A virtual IP that the control plane nodes share for the Kubernetes API, never for the Talos API. It moves by ARP,
    or through the API of a `platform.talosPlatform` that has one. For dual-stack, list one IPv4 and one IPv6 address in
    the same order as the node addresses; each fails over separately."""
    interface: Annotated[Interface | None, NO_REVIEW, Affects.LINKS] = None
    """The name of the primary network interface, if it is the same on all nodes. Needed only on platforms that do not
    determine the name."""
    cni: Annotated[Literal["flannel", "none"], NO_REVIEW, Affects.MANIFESTS] = "flannel"
    """The CNI that Talos installs. Use none to install Cilium or another CNI yourself."""
    cni_ports: Annotated[CniPorts | None, NO_REVIEW, Affects.FIREWALL] = None
    """The CNI traffic that the firewall and security groups allow between nodes. Defaults to Flannel's ports, or with
    `cni: none` to Cilium's default ports and those that the settings of its chart or manifest need."""
    kube_proxy: Annotated[Flag, NO_REVIEW, Affects.MANIFESTS] = Field(default_factory=_kube_proxy_follows_cni)
    """Run kube-proxy. Defaults to true with Flannel, and to false with `cni: none`."""
    pod_subnets: Annotated[tuple[AnyNetwork, ...], NO_REVIEW, Affects.KUBERNETES] = Field(
        default_factory=_default("podSubnets"), min_length=1
    )
    """One pod subnet, or one per IP family in the order of the node addresses; fixed once the cluster exists. Defaults
    to 10.244.0.0/16, or to fc00:db8:10::/56 if the node networks are IPv6 only."""
    service_subnets: Annotated[tuple[AnyNetwork, ...], NO_REVIEW, Affects.KUBERNETES] = Field(
        default_factory=_default("serviceSubnets"), min_length=1
    )
    """The service subnets, with the same families and order as `podSubnets`; fixed once the cluster exists. Defaults
    to 10.96.0.0/12, or to fc00:db8:20::/112 if the node networks are IPv6 only."""
    dns_domain: Annotated[Domain, NO_REVIEW, Affects.KUBERNETES] = "cluster.local"
    """The cluster's DNS domain, which is the suffix of Service names."""
    discovery: Annotated[Flag, NO_REVIEW, Affects.OUTSIDE_SERVICES] = True
    """Let nodes find each other through the hosted Talos discovery service."""
    exact_addresses: Annotated[Flag, NO_REVIEW, Affects.ADDRESS_FILTERS] = False
    """Let the kubelet use only each node's own `address`, as etcd always does, and no other in `nodes`. Set it if a
    program such as kube-vip adds addresses to the nodes' links. A change restarts the kubelets."""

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
