"""Expand ``network.nodes: auto``, for machines whose addresses share no network that belongs to the cluster."""

from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Any

from talos_stacks.topology.talos_platforms import METAL

# Stands in if no node has a valid address, which has its own error.
_EXAMPLE_NETWORK = "192.0.2.1/32"


def with_automatic_networks(cluster: Any) -> Any:
    """Return a raw cluster with one network for each node address, in place of ``auto``.

    The kubelet and etcd then select only the node's own address. Otherwise, each new node would reboot the others.
    """
    match cluster:
        case {"network": {"nodes": "auto"} as network, "platform": {"talosPlatform": name}} if name != METAL:
            networks = _host_networks(cluster.get("nodes")) or [_EXAMPLE_NETWORK]
            return {**cluster, "network": {"exactAddresses": True, **network, "nodes": networks}}
    return cluster


def _host_networks(nodes: object) -> list[str]:
    networks = set()
    for node in nodes if isinstance(nodes, list) else ():
        given = node.get("address") if isinstance(node, dict) else None
        for address in given if isinstance(given, list) else [given]:
            with suppress(ValueError):  # reported at the node
                networks.add(str(ip_network(ip_address(str(address)))))
    return sorted(networks)
