"""How this process reaches the nodes: at their own or public addresses, through port forwards, or through proxies.

The map is global to the process, like a routing table: every connection to a node goes through it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT


@dataclass(frozen=True)
class Proxies:
    """The servers that answer for other nodes.

    Attributes:
        control_planes: Their addresses. Without ``talos``, they proxy for a node that has no direct route.
        talos: The ``host:port`` of each Talos endpoint that the stack names.
        kubernetes: The ``host:port`` that the stack names in place of every API server.
    """

    control_planes: Sequence[str] = ()
    talos: Sequence[str] = ()
    kubernetes: str = ""


@dataclass
class _Table:
    forwards: dict[str, str] = field(default_factory=dict)
    public: dict[str, str] = field(default_factory=dict)
    proxies: Proxies = field(default_factory=Proxies)
    direct: set[str] = field(default_factory=set)
    """The addresses that have accepted a connection from this process."""
    proxied: dict[str, str] = field(default_factory=dict)
    """The endpoint of the latest connection to each address, if it was proxied."""
    last_endpoint: str = ""
    route_hint: str = ""


_table = _Table()


def use(endpoints: Mapping[str, str], proxies: Proxies = Proxies(), public: Mapping[str, str] = frozendict()) -> None:
    """Replace the map.

    ``endpoints`` has the port forwards, from ``address:port`` to ``host:port``. ``public`` has the public address that
    leads to all ports of an address, and so counts as its direct route.
    """
    before = _table.proxies
    is_same_stack = before.talos == proxies.talos and set(before.control_planes) <= set(proxies.control_planes)
    if not is_same_stack:
        _table.direct.clear()
        _table.proxied.clear()
    _table.forwards, _table.proxies, _table.public = dict(endpoints), proxies, dict(public)


def use_route_hint(hint: str) -> None:
    """Name the fix for a missing route, for the errors about addresses that have never answered."""
    _table.route_hint = hint


def route_hint(address: str) -> str:
    """Return the fix for a missing route to an address, or "" if the route is not in doubt."""
    return "" if address in _table.direct else _table.route_hint


def in_use() -> dict[str, str]:
    return dict(_table.forwards)


def public_in_use() -> dict[str, str]:
    return dict(_table.public)


def direct_host(address: str) -> str:
    """Return the host at which the direct route to an address ends."""
    return _table.public.get(address, address)


def proxies_in_use() -> Proxies:
    """Return the servers that answer for other nodes."""
    return _table.proxies


def lookup(address: str, port: int) -> str | None:
    """Return the ``host:port`` of an address's port forward, or None if it has none."""
    return _table.forwards.get(f"{address}:{port}")


def talos_endpoints(address: str, port: int) -> list[str]:
    """Return the endpoints that may proxy calls to a node, starting with the one that last did so.

    Unless the stack names endpoints, a node that has had a direct route gets none. Its silence means that it is down,
    or that a network change has locked this host out, which a proxy must not hide.
    """
    if port != TALOS_API_PORT or lookup(address, port):
        return []
    endpoints = _table.proxies.talos
    if not endpoints and address not in _table.direct:
        peers = (direct_host(peer) for peer in _table.proxies.control_planes if peer != address)
        endpoints = [format_host_port(peer, port) for peer in peers]
    return sorted(endpoints, key=lambda endpoint: endpoint != _table.last_endpoint)


def record_direct(address: str) -> None:
    _table.direct.add(address)
    _table.proxied.pop(address, None)


def record_proxied(address: str, endpoint: str) -> None:
    _table.proxied[address] = _table.last_endpoint = endpoint


def is_proxied(address: str) -> bool:
    return address in _table.proxied


def shared_api_server(address: str, port: int) -> tuple[str, int] | None:
    """Return the API server to use in place of a control plane's own, for which Talos has no proxy."""
    if port != KUBERNETES_API_PORT:
        return None
    if _table.proxies.kubernetes:
        return split_host_port(_table.proxies.kubernetes)
    endpoint = _table.proxied.get(address)
    return (split_host_port(endpoint)[0], port) if endpoint else None


def is_named_by_stack(host: str) -> bool:
    """Return whether a host is a public address, or that of one of the stack's Talos endpoints or Kubernetes URL."""
    named = (*_table.proxies.talos, _table.proxies.kubernetes)
    hosts = (*(split_host_port(server)[0] for server in named if server), *_table.public.values())
    return host.lower() in map(str.lower, hosts)


def resolve(address: str, port: int) -> tuple[str, int]:
    """Return the host and the port to connect to."""
    if forward := lookup(address, port):
        return split_host_port(forward)
    return shared_api_server(address, port) or (direct_host(address), port)


def format_host_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_host_port(server: str) -> tuple[str, int]:
    """Return the host, without brackets, and the port of ``host:port``."""
    host, _, port = server.rpartition(":")
    return host.strip("[]"), int(port)


def url(address: str, port: int) -> str:
    return f"https://{format_host_port(*resolve(address, port))}"
