"""Expand the addresses and subnets that the user names. Nothing else is ever contacted."""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, ip_interface

from talos_stacks.core.errors import CliError

MAX_SUBNET_SIZE = 4096


def parse_targets(words: Iterable[str]) -> dict[str, bool]:
    """Return each address, and whether it was named itself rather than by its subnet. Raises CliError."""
    targets: dict[str, bool] = {}
    errors = []
    for word in ",".join(words).replace(",", " ").split():
        try:
            network = _parse(word)
        except ValueError as error:
            errors.append(f"{word} {error}")
            continue
        for address in map(str, network.hosts()):
            targets[address] = targets.get(address) or network.num_addresses == 1
    if errors:
        raise CliError("\n".join(errors))
    return targets


def _parse(word: str) -> IPv4Network | IPv6Network:
    try:
        interface = ip_interface(word)
    except ValueError:
        raise ValueError("is not an IP address or a subnet; use the form 192.168.1.121 or 192.168.1.0/24") from None
    network = interface.network
    if interface.ip != network.network_address:
        raise ValueError(f"is neither an address nor a subnet; use {interface.ip} or {network}")
    if network.num_addresses > MAX_SUBNET_SIZE:
        raise ValueError(f"has more than {MAX_SUBNET_SIZE} addresses; name smaller subnets, or the addresses")
    if interface.ip.is_unspecified or interface.ip.is_multicast or "%" in word:
        raise ValueError("cannot be the address of a node; use the address that the machine's console shows")
    return network
