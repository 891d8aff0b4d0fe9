"""Network settings that apply cluster-wide and that a zone can override."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from talos_stacks.topology.ip_families import Gateways, Subnets
from talos_stacks.topology.model import Data, Model, TemplateData, reject
from talos_stacks.topology.types import (
    AnyAddress,
    Flag,
    Host,
    Name,
    Text,
    distinct,
    matching,
    parse_https,
    parse_proxy,
    typed,
)
from talos_stacks.topology.unknown_values import OutputKind

_REGISTRY = r"(?!index\.docker\.io$)(\*|[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?)"
_REGISTRY_HINT = "use the name as it appears in image references, such as docker.io"


def _parse_mirror(raw: object) -> str:
    if isinstance(raw, str) and raw.startswith("http://"):
        hint = "set a mirror without TLS in a patch instead (docs/how-to/patch-recipes.md#mirror-with-a-path)"
        reject("is not an https:// URL", hint, hidden="@" in raw)
    return parse_https(raw)


MirrorUrl = Annotated[str, *typed(_parse_mirror, "https://example.net", r"https://.+"), OutputKind.URL]
ProxyUrl = Annotated[str, *typed(parse_proxy, "http://proxy.example.net:3128"), OutputKind.URL]
Registry = Annotated[str, *typed(matching(_REGISTRY, "a registry name", _REGISTRY_HINT), "", _REGISTRY)]
"""A registry name as used in image references, or ``*`` for all other registries."""
Mirrors = dict[Registry, Annotated[tuple[MirrorUrl, ...], Field(min_length=1), AfterValidator(distinct)]]


def path_of(mirror: str) -> str:
    """Return the path of a mirror URL, or "" if the registry is at the root of the host."""
    return urlsplit(mirror).path.rstrip("/")


class Proxy(Model):
    """The HTTP proxy for outbound connections from nodes."""

    http: ProxyUrl | None = None
    """The proxy for http:// URLs, including its port."""
    https: ProxyUrl | None = None
    """The proxy for https:// URLs, including its port."""
    no_proxy: Annotated[tuple[Text, ...], AfterValidator(distinct)] = ()
    """Extra hosts to reach without the proxy. The cluster's own networks, names and endpoint are always included."""

    @model_validator(mode="after")
    def _validate_not_empty(self) -> Proxy:
        if self.http is None and self.https is None:
            reject("has no proxy URL", "set http, https or both, or remove the key", hidden=True)
        return self


class Site(Model):
    """Network settings. A zone's settings default to those in ``network``, and those default to Talos's."""

    gateway_given: Gateways | None = Field(default=None, alias="gateway")
    """The default gateway for nodes with static addresses, or a list of one IPv4 and one IPv6 gateway. The IPv6 one can
    be omitted if routers advertise it."""
    nameservers: Annotated[tuple[AnyAddress, ...], AfterValidator(distinct)] = ()
    """The DNS servers for the nodes. A zone defaults to the value in `network`, and that to Talos's default."""
    time_servers: Annotated[tuple[Host, ...], AfterValidator(distinct)] = ()
    """The NTP servers for the nodes. A zone defaults to the value in `network`, and that to Talos's default, which
    needs NTS on TCP port 4460 from Talos 1.14."""
    proxy: Proxy | None = None
    """The HTTP proxy for the nodes. A zone defaults to the value in `network`."""
    registry_mirrors: Mirrors = Field(default_factory=dict)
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

    network_given: Subnets | None = Field(default=None, alias="network")
    """The zone's own subnet within `network.nodes` if zones are routed, or a list of one IPv4 and one IPv6 subnet. Omit
    it if the zones share a network."""
    registry_mirrors_of: Name | None = None
    """Use the registry mirrors of this other zone. Cannot be combined with `registryMirrors`."""
    storage: Flag = False
    """Whether the zone has a vote in the storage cluster's quorum, such as a Ceph monitor."""
    nodes: Data = Field(default_factory=dict)
    """Default values for any key of the zone's nodes. They override the role's, but not a node's own entry."""
    data: TemplateData = Field(default_factory=dict)
    """Free-form values for the patch templates of the zone's nodes."""

    @property
    def networks(self) -> tuple[IPv4Network | IPv6Network, ...]:
        """The zone's subnets, at most one per IP family."""
        return self.network_given or ()

    @property
    def network(self) -> IPv4Network | None:
        """The zone's IPv4 subnet."""
        return next((subnet for subnet in self.networks if isinstance(subnet, IPv4Network)), None)
