"""Point this process's clients at the routes of a stack."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address

from talos_stacks.clients.talos import address_map
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.topology import Topology, port_forwards


def use_routes(topology: Topology, left: Iterable[IPv4Address | IPv6Address] = (), members: Sequence[str] = ()) -> None:
    """Fill the address map.

    ``left`` has the addresses of nodes that are only in the state, and ``members`` those of deployed control planes.
    """
    access, nodes = topology.remote_access, (*topology.nodes, *topology.retiring)
    desired = [str(node.address) for node in nodes if node.is_controlplane]
    url, is_invented = access.kubernetes_url, topology.unknown.invented.is_in
    proxies = address_map.Proxies(
        control_planes=[address for address in dict.fromkeys((*members, *desired)) if not is_invented(address)],
        talos=[endpoint.host_port for endpoint in access.talos_endpoints if not is_invented(endpoint)],
        kubernetes=url.host_port if url and not is_invented(url) else "",
    )
    forwards = port_forwards.forwarded_addresses(topology, left)
    address_map.use({source: target for source, target in forwards.items() if not is_invented(target)}, proxies)


def talos_servers(topology: Topology) -> list[str]:
    """Return the ``host:port`` of the Talos API of each node, and the stack's Talos endpoints."""
    nodes = [address_map.format_host_port(str(node.address), TALOS_API_PORT) for node in topology.nodes]
    return [*nodes, *(endpoint.host_port for endpoint in topology.remote_access.talos_endpoints)]


@contextmanager
def routes_during_moves(topology: Topology, old_addresses: Mapping[str, str]) -> Iterator[None]:
    """Also know the control planes that move by their old addresses, as proxies and as API servers."""
    forwards, proxies = address_map.in_use(), address_map.proxies_in_use()
    old = [old_addresses[node.name] for node in topology.controlplanes if node.name in old_addresses]
    address_map.use(forwards, replace(proxies, control_planes=[*proxies.control_planes, *old]))
    try:
        yield
    finally:
        address_map.use(forwards, proxies)
