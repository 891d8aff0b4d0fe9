"""What the machines of one place share of the network, and which a zone can have otherwise than the whole cluster."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from talos_stacks.topology.ip_families import Gateways, Subnets
from talos_stacks.topology.model import Data, Model, refuse
from talos_stacks.topology.types import (
    AnyAddress,
    Flag,
    Host,
    Https,
    Name,
    Text,
    distinct,
    matching,
    parse_proxy,
    typed,
)

_REGISTRY = r"(?!index\.docker\.io$)(\*|[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?)"
_REGISTRY_CURE = "write it as image references have it, such as docker.io"

ProxyUrl = Annotated[str, *typed(parse_proxy, "http://proxy.example.net:3128")]
Registry = Annotated[str, *typed(matching(_REGISTRY, "the name of a registry", _REGISTRY_CURE), "", _REGISTRY)]
"""As image references have it, or ``*`` for all others."""
Mirrors = dict[Registry, Annotated[tuple[Https, ...], Field(min_length=1), AfterValidator(distinct)]]


def path_of(mirror: str) -> str:
    """The path of a mirror's URL; empty where containerd finds the registry at the root of the host."""
    return urlsplit(mirror).path.rstrip("/")


class Proxy(Model):
    """How machines reach what is outside of the site."""

    http: ProxyUrl | None = None
    """The proxy for http:// URLs."""
    https: ProxyUrl | None = None
    """The proxy for https:// URLs."""
    no_proxy: Annotated[tuple[Text, ...], AfterValidator(distinct)] = ()
    """More hosts to reach without the proxy; the cluster's own networks, names and endpoint always are."""

    @model_validator(mode="after")
    def _leads_somewhere(self) -> Proxy:
        if self.http is None and self.https is None:
            refuse("names no proxy", "give http, https or both, or leave it out", hidden=True)
        return self


class Site(Model):
    """Settings of a place. Each can be left out: in a zone for the network's own, there for Talos's default."""

    gateway_given: Gateways | None = Field(default=None, alias="gateway")
    """The default route of nodes whose address the platform does not give; or a list of that of IPv4 and that of IPv6,
    which routers can also advertise."""
    nameservers: Annotated[tuple[AnyAddress, ...], AfterValidator(distinct)] = ()
    """DNS servers of the nodes; Talos's own default when left out."""
    time_servers: Annotated[tuple[Host, ...], AfterValidator(distinct)] = ()
    """NTP servers of the nodes; Talos's own default when left out."""
    proxy: Proxy | None = None
    """The HTTP proxy of the nodes."""
    registry_mirrors: Mirrors = Field(default_factory=dict)
    """Where images of a registry are pulled from instead, in order of preference. A URL with a path is used as it is:
    it says itself where its /v2 is. To one without, containerd adds /v2."""

    @property
    def gateways(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The default routes, one for each family at most."""
        return self.gateway_given or ()

    @property
    def gateway(self) -> IPv4Address | None:
        """The default route of IPv4."""
        return next((each for each in self.gateways if isinstance(each, IPv4Address)), None)

    @property
    def registries_with_paths(self) -> frozenset[str]:
        """The registries whose mirrors' URLs are whole, so that containerd must not add /v2 to them."""
        return frozenset(name for name, mirrors in self.registry_mirrors.items() if any(map(path_of, mirrors)))

    def over(self, other: Site) -> Site:
        """What this one says, and what it leaves out as ``other`` says it."""
        values = {key: getattr(self, key) or getattr(other, key) for key in Site.model_fields}
        gateways = {gateway.version: gateway for gateway in (*other.gateways, *self.gateways)}
        return Site.model_construct(**{**values, "gateway_given": tuple(gateways.values())})


class Zone(Site):
    """A site, a rack, an availability zone. Two zones or more are a claim: the cluster survives the loss of any one."""

    network_given: Subnets | None = Field(default=None, alias="network")
    """The subnet of its nodes, where zones are routed: each has its own, inside network.nodes. Or a list of
    that of IPv4 and that of IPv6."""
    registry_mirrors_of: Name | None = None
    """The zone whose registry mirrors its nodes use, where it has none of its own."""
    storage: Flag = False
    """Whether it has a vote in the storage cluster's quorum, such as a Ceph monitor."""
    nodes: Data = Field(default_factory=dict)
    """What each node in the zone has, where it does not say it itself: any key of a node."""
    data: Data = Field(default_factory=dict)
    """Values of your own for the templates of the zone's nodes."""

    @property
    def networks(self) -> tuple[IPv4Network | IPv6Network, ...]:
        """The subnets of its nodes, one for each family at most."""
        return self.network_given or ()

    @property
    def network(self) -> IPv4Network | None:
        """The subnet of IPv4."""
        return next((each for each in self.networks if isinstance(each, IPv4Network)), None)
