"""Find the static address that a machine config shows to be the node's own."""

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from urllib.parse import urlsplit

from talos_stacks.machineconfig.checks.final import matches_subnets
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machinery import Configuration


def own_address(config: Configuration, kubelet_networks: Sequence[IPv4Network]) -> IPv4Address | None:
    """Return the node's static address, or None if DHCP may assign it or several networks are equally likely.

    A static address alone shows nothing: it may be on a storage link, while the main link uses DHCP by default.
    """
    links = list(link_settings(config))
    subnets = config.find("machine", "kubelet", "nodeIP", "validSubnets") or ()
    static = (address for link in links for address in link.addresses if isinstance(address, IPv4Interface))
    candidates = [address for address in static if matches_subnets(address.ip, subnets)]
    api = _ipv4_addresses(*config.vips, _endpoint_host(config))
    routed = [link for link in links if _ipv4_addresses(*link.gateways)]
    has_other_lease = any(link.dhcp and all(link.reference != one.reference for one in routed) for link in links)
    evidence = (
        [one for one in candidates if any(one.ip in net and net.subnet_of(one.network) for net in kubelet_networks)],
        [one for one in candidates if any(address in one.network for address in api)],
        [one for one in candidates if not has_other_lease and any(one in link.addresses for link in routed)],
    )
    if not any(evidence):
        return None
    for supported in evidence:
        candidates = [one for one in candidates if one in supported] or candidates
    return candidates[0].ip if len({one.network for one in candidates}) == 1 else None


def _endpoint_host(config: Configuration) -> str:
    try:
        return urlsplit(config.endpoint).hostname or ""
    except ValueError:  # the import reports an invalid endpoint
        return ""


def _ipv4_addresses(*texts: str) -> list[IPv4Address]:
    addresses = []
    for text in texts:
        try:
            addresses.append(IPv4Address(text))
        except ValueError:
            continue
    return addresses
