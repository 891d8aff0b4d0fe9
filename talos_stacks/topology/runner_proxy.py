"""Check that the runner's proxy variables do not divert connections to the nodes.

The program connects directly. The Talos provider plugin uses Talos's dialer, which applies Go's rules for HTTPS proxies
(pkg/machinery/client/dialer/proxy.go in Talos, and golang.org/x/net/http/httpproxy).
"""

from collections.abc import Mapping
from ipaddress import ip_address, ip_network

from talos_stacks.findings import join_names
from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.topology.port_forwards import forwarded_addresses
from talos_stacks.topology.topology import Topology

_SHOWN_NODES = 3


def proxy_conflict(topology: Topology, environment: Mapping[str, str]) -> tuple[str, str] | None:
    """Return the problem and its fix if the plugin would reach a node through a proxy. Neither has the proxy's URL."""
    proxy = next((name for name in ("HTTPS_PROXY", "https_proxy") if environment.get(name)), None)
    if proxy is None:
        return None
    # Versions of the Go library differ in which spelling wins, so a node must be in each list that is set.
    lists = [name for name in ("NO_PROXY", "no_proxy") if environment.get(name)] or ["NO_PROXY"]
    forwarded, proxied = forwarded_addresses(topology), {}
    for node in topology.nodes:
        endpoint = f"{node.address}:{TALOS_API_PORT}"
        host, _, port = forwarded.get(endpoint, endpoint).rpartition(":")
        if not all(is_direct(host, port, environment.get(name, "")) for name in lists):
            proxied[node.name] = host
    if not proxied:
        return None
    names = join_names(proxied, limit=_SHOWN_NODES)
    entries = dict.fromkeys(str(topology.network.network_of(ip_address(host)) or host) for host in proxied.values())
    return (
        f"{proxy} sends the Talos provider to {names} through a proxy, but the program connects directly",
        f"add {','.join(entries)} to {' and '.join(lists)}",
    )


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
