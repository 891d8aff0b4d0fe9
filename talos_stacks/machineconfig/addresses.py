"""Read the addresses and networks in a config.

An invalid one is None. It is either the placeholder of a secret, or an error that Talos's validation reports.
"""

from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network, ip_interface


def parse_interface(value: object) -> IPv4Interface | IPv6Interface | None:
    return _parse_interface(str(value))


def parse_address(value: object) -> IPv4Address | IPv6Address | None:
    """Parse an address and drop its prefix length."""
    interface = parse_interface(value)
    return interface.ip if interface else None


def parse_network(value: object) -> IPv4Network | IPv6Network | None:
    """Parse a network and drop its host bits."""
    interface = parse_interface(value)
    return interface.network if interface else None


def matches_subnets(address: IPv4Address | IPv6Address, subnets: Iterable[str]) -> bool:
    """Return whether Talos's filters select an address. A subnet that starts with "!" is an exclusion."""
    parsed = [(subnet.startswith("!"), parse_network(subnet.removeprefix("!"))) for subnet in subnets]
    included = [address in network for is_exclusion, network in parsed if network and not is_exclusion]
    excluded = [address in network for is_exclusion, network in parsed if network and is_exclusion]
    return (not included or any(included)) and not any(excluded)


@lru_cache(maxsize=4096)
def _parse_interface(text: str) -> IPv4Interface | IPv6Interface | None:
    try:
        return ip_interface(text)
    except ValueError:
        return None
