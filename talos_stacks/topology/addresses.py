"""Special-purpose IP ranges that nodes, pods and services cannot use, and the endpoint of an API."""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import override

PRIVATE_RANGES = tuple(map(IPv4Network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10")))
"""The ranges of RFC 1918 and RFC 6598. ``is_private`` would also match the addresses of examples and of the lab."""
_UNUSABLE = {
    kind: tuple(map(ip_network, ranges.split()))
    for kind, ranges in {
        "loopback": "127.0.0.0/8 ::1/128",
        "link-local": "169.254.0.0/16 fe80::/10",
        "multicast": "224.0.0.0/4 ff00::/8",
        "unspecified": "0.0.0.0/8 ::/128",
        # In IPv6, 2000::/3 is global unicast and fc00::/7 is private. Everything not listed above is reserved.
        "reserved": "240.0.0.0/4 ::/3 4000::/2 8000::/2 c000::/3 e000::/4 f000::/5 f800::/6 fe00::/9 fec0::/10",
    }.items()
}
"""Unroutable ranges by kind, from IANA's special-purpose address registries."""
_LOCAL_KINDS = ("loopback", "link-local")


def overlap(one: IPv4Network | IPv6Network, other: IPv4Network | IPv6Network) -> bool:
    """Return whether two networks share addresses. Networks of different IP families never do."""
    return one.version == other.version and one.overlaps(other)


def unroutable_range(network: IPv4Network | IPv6Network) -> str | None:
    """Describe the unroutable range that a network overlaps, or return None if there is none."""
    for kind, ranges in _UNUSABLE.items():
        for special in ranges:
            if overlap(special, network):
                return f"the {kind} range {special}"
    return None


def is_unassignable(address: IPv4Address | IPv6Address) -> bool:
    """Return whether no host can have this address, even as a loopback or link-local address."""
    kind = next((kind for kind, ranges in _UNUSABLE.items() if any(address in special for special in ranges)), None)
    return kind is not None and kind not in _LOCAL_KINDS


@dataclass(frozen=True)
class Endpoint:
    """The host and port of the Kubernetes API, such as a VIP or a load balancer, or of a Talos endpoint."""

    host: str
    port: int
    given: str = ""
    """The URL exactly as written in the stack file, because Kubernetes uses it verbatim as its token issuer."""

    @property
    def url(self) -> str:
        """The URL, such as ``https://192.168.1.120:6443``."""
        if self.given:
            return self.given
        return f"https://{self.host_port}"

    @property
    def host_port(self) -> str:
        """``host:port``, with an IPv6 address in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def address(self) -> IPv4Address | IPv6Address | None:
        """The host as an IP address, or None if it is a DNS name."""
        try:
            return ip_address(self.host)
        except ValueError:
            return None

    @override
    def __str__(self) -> str:
        return self.url


def is_private(address: IPv4Address | IPv6Address) -> bool:
    """Return whether an address is in one of ``PRIVATE_RANGES``."""
    return any(address in network for network in PRIVATE_RANGES)
