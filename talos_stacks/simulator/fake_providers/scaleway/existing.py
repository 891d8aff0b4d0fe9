"""The Scaleway resources that exist before any update: those that the stack file refers to by id."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers import cloud


def preexisting() -> cloud.Inventory:
    """Return the preexisting resources of the current lab, by id."""
    return cloud.preexisting(lambda stack: from_cluster(stack.cluster) | from_foundation(stack.foundation))


def from_cluster(cluster: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the resources that a cluster topology refers to, by id."""
    platform, nodes = cluster.get("platform") or {}, (cluster.get("network") or {}).get("nodes")
    zone, gateway = str(platform.get("zone")), platform.get("gateway") or {}
    region = zone.rpartition("-")[0]
    cidr = nodes[0] if isinstance(nodes, list) else nodes
    return _with_ids(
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


def from_foundation(foundation: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the resources that a foundation refers to, by id. ``state`` has what an import reads."""
    zone = str(foundation.get("zone"))
    region = zone.rpartition("-")[0]
    parts = {key: foundation.get(key) or {} for key in ("network", "gateway", "database", "registry")}
    network, gateway, subnet = parts["network"], parts["gateway"], parts["network"].get("subnet")
    endpoint = {"pnId": f"{region}/{network.get('id')}", "ip": str(subnet).rpartition(".")[0] + ".200", "port": 5432}
    resources: dict[str, dict[str, Any]] = {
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
        resources[f"{region}/{secret.get('secret', secret.get('id'))}"] = {"kind": "secret", "name": "secret"}
    for bucket in (foundation.get("buckets") or {}).values():
        resources[f"{region}/{bucket.get('id')}"] = {"kind": "bucket", "name": bucket.get("id")}
    return _with_ids(resources)


def _with_ids(resources: dict[str, dict[str, Any]]) -> dict[str, dict[str, Any]]:
    return {resource_id: entry for resource_id, entry in resources.items() if not resource_id.endswith("/None")}
