"""Warn if the stack's firewall would block the host that runs Pulumi."""

import socket
from ipaddress import IPv4Address, IPv6Address, ip_address

from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.topology import Topology


def source_address(destination: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address | None:
    """Return this host's source address for a destination, or None if there is no route. No packet is sent."""
    try:
        with socket.socket(socket.AF_INET if destination.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.connect((str(destination), TALOS_API_PORT))
            return ip_address(probe.getsockname()[0])
    except OSError:
        return None


def check_firewall_lockout(topology: Topology) -> list[str]:
    """Return a warning for each source address of this host that may not reach the Talos API.

    This is not an error, because behind NAT the nodes see a different address.
    """
    if topology.firewall is None:
        return []
    allowed = (*topology.network.nodes, *topology.firewall.talos_api)
    sources = {source: node for node in topology.controlplanes if (source := source_address(node.address)) is not None}
    return [
        f"firewall.talosApi: does not include {source}, this host's address toward {node.name}: once the firewall is"
        " active, this host cannot change any node; add its network, unless the nodes see a different (NAT) address"
        for source, node in sources.items()
        if not any(source in network for network in allowed)
    ]
