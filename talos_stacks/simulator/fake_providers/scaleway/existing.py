"""What is in the project before anything runs: what the stack file names by its id."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud


def named() -> cloud.Things:
    """Return it by id."""
    return cloud.named(lambda stack: of(stack.cluster) | below(stack.foundation))


def of(cluster: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return what the topology of a cluster names."""
    platform, nodes = cluster.get("platform") or {}, (cluster.get("network") or {}).get("nodes")
    zone, gateway = str(platform.get("zone")), platform.get("gateway") or {}
    region = zone.rpartition("-")[0]
    cidr = nodes[0] if isinstance(nodes, list) else nodes
    return _there(
        {
            f"{region}/{platform.get('vpc')}": {"kind": "vpc", "name": "vpc"},
            f"{region}/{platform.get('privateNetwork')}": {
                "kind": "private network",
                "name": "network",
                "cidr": cidr,
                "routed": True,
            },
            f"{zone}/{gateway.get('ip')}": {"kind": "public address", "name": gateway.get("address")},
        }
    )


def below(foundation: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return what a foundation names, each with the ``state`` that it tells of itself."""
    zone = str(foundation.get("zone"))
    region = zone.rpartition("-")[0]
    parts = {key: foundation.get(key) or {} for key in ("network", "gateway", "database", "registry")}
    network, gateway, subnet = parts["network"], parts["gateway"], parts["network"].get("subnet")
    endpoint = {"pnId": f"{region}/{network.get('id')}", "ip": str(subnet).rpartition(".")[0] + ".200", "port": 5432}
    found: dict[str, dict[str, Any]] = {
        f"{region}/{network.get('vpc')}": {"kind": "vpc", "name": "vpc"},
        f"{region}/{network.get('id')}": {
            "kind": "private network",
            "name": "network",
            "cidr": subnet,
            "routed": "inside" not in gateway,
            "state": {"ipv4Subnet": {"subnet": subnet}},
        },
        f"{zone}/{gateway.get('ip')}": {"kind": "public address", "name": gateway.get("address")},
        f"{zone}/{gateway.get('id')}": {"kind": "public gateway", "name": "gateway"},
        f"{region}/{parts['database'].get('id')}": {
            "kind": "database instance",
            "name": "database",
            "state": {"privateNetwork": endpoint},
        },
        f"{region}/{parts['registry'].get('id')}": {
            "kind": "registry namespace",
            "name": "registry",
            "state": {"endpoint": f"rg.{region}.scw.cloud/registry"},
        },
    }
    secrets = [parts["database"].get("password") or {}, *(foundation.get("secrets") or {}).values()]
    for secret in secrets:
        found[f"{region}/{secret.get('secret', secret.get('id'))}"] = {"kind": "secret", "name": "secret"}
    for bucket in (foundation.get("buckets") or {}).values():
        found[f"{region}/{bucket.get('id')}"] = {"kind": "bucket", "name": bucket.get("id")}
    return _there(found)


def _there(found: dict[str, dict[str, Any]]) -> dict[str, dict[str, Any]]:
    return {identity: thing for identity, thing in found.items() if not identity.endswith("/None")}
