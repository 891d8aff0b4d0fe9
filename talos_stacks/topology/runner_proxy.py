"""Deprecated: the runner's proxy variables no longer affect connections to the nodes."""

from collections.abc import Mapping
from ipaddress import ip_address, ip_network

from talos_stacks.topology.topology import Topology


def proxy_conflict(topology: Topology, environment: Mapping[str, str]) -> tuple[str, str] | None:
    """Return no conflict: the Talos provider connects only to the local relay."""
    return None


def is_direct(host: str, port: str, no_proxy: str) -> bool:
    """Return whether Go connects to an IP address directly. Names and patterns such as 10.* match no address."""
    address = ip_address(host)
    if address.is_loopback:
        return True
    for entry in map(str.strip, no_proxy.split(",")):
        if entry == "*":
            return True
        try:
            if "/" in entry:
                matches = entry.partition("/")[2].isdigit() and address in ip_network(entry, strict=False)
            else:
                entry_host, entry_port = _split_port(entry)
                matches = ip_address(entry_host) == address and entry_port in ("", port)
        except ValueError:
            continue
        if matches:
            return True
    return False


def _split_port(entry: str) -> tuple[str, str]:
    if entry.startswith("[") and "]:" in entry:
        host, _, port = entry[1:].partition("]:")
    elif entry.count(":") == 1:
        host, _, port = entry.partition(":")
    else:
        host, port = entry, ""
    return host, port
