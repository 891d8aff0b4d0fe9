"""What is in the cloud before anything runs: what the stack file names by its id.

As bare metal has the disks that the stack file lists, OpenStack has the networks, ports and groups that it names, and
the servers of a kubeadm cluster with theirs.
"""

import uuid
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud
from talos_stacks.simulator.stackfile import API_PORT


def named() -> cloud.Things:
    """Return it by id."""
    return cloud.named(lambda stack: of(stack.cluster))


def of(cluster: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return what the topology of a cluster names."""
    platform, addressing = cluster.get("platform") or {}, cluster.get("network") or {}
    network, nodes = platform.get("network") or {}, _listed(addressing.get("nodes"))
    subnet, pool = network.get("subnet"), platform.get("loadBalancerPool")
    subnets = {
        identity: next((cidr for cidr in nodes if (":" in str(cidr)) is is_ipv6), None)
        for identity, is_ipv6 in ((subnet, False), (network.get("ipv6Subnet"), True))
        if identity
    }
    found: dict[Any, dict[str, Any]] = {
        network.get("id"): {"kind": "network", "name": "network"},
        **{
            identity: {"kind": "subnet", "name": "subnet", "cidr": cidr, "routed": True, "uses": [network.get("id")]}
            for identity, cidr in subnets.items()
        },
        platform.get("externalNetwork"): {"kind": "network", "name": "external"},
        platform.get("floatingAddress"): {"kind": "floating address", "name": platform.get("floatingAddress")},
        pool: {"kind": "pool", "name": "pool"},
        platform.get("vipPort"): {"kind": "port", "name": "vip", **_facts(addressing.get("vip")), "uses": [*subnets]},
        **{group: {"kind": "security group", "name": group} for group in platform.get("securityGroups") or ()},
    }
    for node in cluster.get("nodes") or ():
        port = {"kind": "port", "name": node.get("name"), **_facts(node.get("address"))}
        found[node.get("port")] = {**port, "uses": [*subnets]}
    for old in (cluster.get("kubeadm") or {}).get("nodes") or ():
        if old.get("server"):
            kept = (port for port, thing in found.items() if port and thing.get("address") == old["address"])
            found |= _server(old, next(kept, None), subnet, pool)
    return {str(identity): thing for identity, thing in found.items() if identity}


def _server(old: Mapping[str, Any], kept: str | None, subnet: str | None, pool: str | None) -> cloud.Things:
    """Return a server of kubeadm's with its port, which was there before it if a node takes it over."""
    server, name, address = old["server"], old["name"], old["address"]
    port = kept or _made_with(server, "port")
    found: cloud.Things = {
        server: {"kind": "server", "name": name, "uses": [port]},
        port: {
            "kind": "port",
            "name": name,
            "address": address,
            "uses": [subnet],
            "made_with": None if kept else server,
        },
    }
    if pool and old["role"] == "controlplane":
        member = {"kind": "member", "name": name, "uses": [pool, subnet], "member": [pool, address, API_PORT]}
        found[_made_with(server, "member")] = member
    return found


def _facts(addresses: Any) -> dict[str, Any]:
    """Return an address as a port has it, or one of each family of IP."""
    return dict(zip(("address", "second"), _listed(addresses), strict=False))


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _made_with(server: str, what: str) -> str:
    """Return the id of something that came with a server."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"{server}/{what}"))
