"""Map node addresses to the endpoints that reach them, such as gateway port forwards.

The map is global to the process, like a routing table: every connection to a node goes through it.
"""

from collections.abc import Mapping

_ENDPOINTS: dict[str, str] = {}


def use(endpoints: Mapping[str, str]) -> None:
    """Replace the map. Keys are ``address:port`` and values ``host:port``. Other addresses are reached directly."""
    _ENDPOINTS.clear()
    _ENDPOINTS.update(endpoints)


def in_use() -> dict[str, str]:
    """Return a copy of the map, to pass to another process."""
    return dict(_ENDPOINTS)


def lookup(address: str, port: int) -> str | None:
    """Return the mapped ``host:port``, or None if the address is reached directly."""
    return _ENDPOINTS.get(f"{address}:{port}")


def resolve(address: str, port: int) -> tuple[str, int]:
    """Return the host and the port to connect to."""
    host, _, number = (lookup(address, port) or "").rpartition(":")
    return (host, int(number)) if host else (address, port)


def format_host_port(host: str, port: int) -> str:
    """Return ``host:port``, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def url(address: str, port: int) -> str:
    """Return the HTTPS URL that reaches a port of a node."""
    return f"https://{format_host_port(*resolve(address, port))}"
