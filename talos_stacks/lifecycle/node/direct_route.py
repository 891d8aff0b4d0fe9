"""Find the nodes to which this host has no direct route. No endpoint proxies to a machine in maintenance mode."""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum, auto

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError, address_map
from talos_stacks.clients.talos.errors import ProxiedError
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.clients.talos.route_search import is_unroutable
from talos_stacks.findings import join_names
from talos_stacks.health.polling import label
from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.topology import Node, Topology

_TIMEOUT = 3.0  # seconds
_NEIGHBORS = 3
"""How many other nodes to try in place of a machine that may be off."""


class PortState(Enum):
    """How the port of the Talos API responds to a connection from this host."""

    ANSWERS = auto()
    """It accepts or refuses the connection."""
    SILENT = auto()
    UNROUTABLE = auto()


async def without_direct_route(
    nodes: Sequence[Node], topology: Topology, credentials: Callable[[], Sequence[Credentials]]
) -> list[Node]:
    """Return the nodes that are known to have no direct route. A machine that is only off is not one of them.

    ``credentials`` returns those that the cluster may accept. It is called only if an address is silent.
    """
    if topology.platform.port_forward_mode:
        return []
    ports = await probe_ports({node.name: str(node.address) for node in nodes})
    unroutable = [node for node in nodes if ports[node.name] is PortState.UNROUTABLE]
    if unroutable and (topology.remote_access.talos_endpoints or await _any_answers(topology.controlplanes)):
        return unroutable
    silent = [node for node in nodes if ports[node.name] is PortState.SILENT]
    candidates = credentials() if silent else ()
    others = [node for node in topology.nodes if node.name not in ports]

    async def is_cut_off(node: Node) -> bool:
        if await _any_proxied([node], candidates):
            return True
        subnet = topology.network.network_of(node.address)
        neighbors = [peer for peer in others if topology.network.network_of(peer.address) == subnet]
        alike = ([peer for peer in neighbors if peer.machine_type == node.machine_type] or neighbors)[:_NEIGHBORS]
        return not await _any_answers(alike) and await _any_proxied(alike, candidates)

    results = await asyncio.gather(*map(is_cut_off, silent))
    return [node for node, result in zip(silent, results, strict=True) if result]


def describe_missing_route(nodes: Iterable[Addressable], purpose: str) -> str:
    """Return the error for nodes without a direct route. ``purpose`` names what needs one."""
    return (
        f"{join_names(map(label, nodes), limit=5)}: this host has no direct route to port {TALOS_API_PORT}, which"
        f" {purpose} needs; nothing was changed. Add a route, or run from the nodes' network:"
        " docs/how-to/remote-access.md#what-needs-a-direct-route"
    )


async def probe_ports(addresses: Mapping[str, str]) -> dict[str, PortState]:
    """Return the state of each node's port. ``addresses`` and the result are by the node's name."""
    return dict(zip(addresses, await asyncio.gather(*map(_probe, addresses.values())), strict=True))


async def _probe(address: str) -> PortState:
    try:
        async with asyncio.timeout(_TIMEOUT):
            _, writer = await asyncio.open_connection(address, TALOS_API_PORT)
    except ConnectionRefusedError:
        return PortState.ANSWERS
    except OSError as error:
        return PortState.UNROUTABLE if is_unroutable(error) else PortState.SILENT
    writer.close()
    return PortState.ANSWERS


async def _any_answers(nodes: Sequence[Node]) -> bool:
    return PortState.ANSWERS in await asyncio.gather(*(_probe(str(node.address)) for node in nodes))


async def _any_proxied(nodes: Sequence[Node], candidates: Sequence[Credentials]) -> bool:
    return any(await asyncio.gather(*(_is_seen_by_endpoint(node, each) for node in nodes for each in candidates)))


async def _is_seen_by_endpoint(node: Node, credentials: Credentials) -> bool:
    try:
        async with Client(str(node.address), credentials, timeout=_TIMEOUT) as client:
            await client.version()
    except TalosError as error:
        return isinstance(error, ProxiedError) and error.code is Code.UNAUTHENTICATED
    return address_map.is_proxied(str(node.address))
