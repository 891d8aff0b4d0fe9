"""Judge from this host's routing table whether it will reach machines that do not exist yet. No packet is sent."""

import socket
from ipaddress import IPv4Address, IPv6Address, ip_address

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.findings import Finding
from talos_stacks.topology import Node, Topology

_ELSEWHERE = {4: ip_address("198.51.100.1"), 6: ip_address("2001:db8::1")}
"""Addresses that are reserved for documentation, so that only a default route leads to them."""


def source_address(destination: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address | None:
    """Return this host's source address for a destination, or None if there is no route. No packet is sent."""
    try:
        with socket.socket(socket.AF_INET if destination.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.connect((str(destination), TALOS_API_PORT))
            return ip_address(probe.getsockname()[0])
    except OSError:
        return None


def check_route_to_new_machines(topology: Topology) -> Finding | None:
    """Return a warning if nothing shows that this host reaches the nodes.

    It is no error, because a router or a VPN that starts later may have a route.
    """
    if topology.platform.port_forward_mode:
        return None
    for node in topology.nodes:
        if not topology.unknown.is_in(node.address) and (problem := _describe_route(topology, node)):
            message = (
                f"{problem}; unless a router or VPN leads there, the update cannot configure {node.name}, and fails"
                " after its machines have started"
            )
            network = topology.network.network_of(node.address) or node.address
            return Finding.at(("network", "nodes"), network, message, topology.platform.route_hint)
    return None


def _describe_route(topology: Topology, node: Node) -> str:
    source = source_address(node.address)
    if source is None:
        return "has no route from this computer"
    network = topology.network.network_of(node.address)
    if node.address.is_global or (network and source in network):
        return ""
    if topology.platform.kind == "bare-metal":  # The machines exist, so `doctor` can ask them.
        return ""
    if source == source_address(_ELSEWHERE[node.address.version]):
        return "is a private network that this computer is not in, and has no interface for"
    return ""
