"""The way to machines that are not reached at their own addresses, such as through ports of a gateway.

It is one for the whole process, as the system's own table of routes is: whatever connects to a machine goes by it.
"""

from collections.abc import Mapping

_WAYS: dict[str, str] = {}


def use(ways: Mapping[str, str]) -> None:
    """Go by these: what leads to an ``address:port``, as ``host:port``. All others are reached as they are."""
    _WAYS.clear()
    _WAYS.update(ways)


def in_use() -> dict[str, str]:
    """Return them, for another process."""
    return dict(_WAYS)


def known(address: str, port: int) -> str | None:
    """Return what leads to a port of a machine, None where that is reached as it is."""
    return _WAYS.get(f"{address}:{port}")


def to(address: str, port: int) -> tuple[str, int]:
    """Return the host and the port to connect to."""
    host, _, number = (known(address, port) or "").rpartition(":")
    return (host, int(number)) if host else (address, port)


def written(host: str, port: int) -> str:
    """Return ``host:port``, with an address of IPv6 in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def url(address: str, port: int) -> str:
    """Return the URL of an API that speaks HTTPS there."""
    return f"https://{written(*to(address, port))}"
