"""The endpoint of an API."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address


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

    def __str__(self) -> str:
        return self.url
