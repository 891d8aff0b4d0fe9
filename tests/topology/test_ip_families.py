"""IPv6 and dual-stack topologies. A node is reached at its first address."""

from typing import Any

from talos_stacks.topology import load
from talos_stacks.topology.node_ranges import expand_nodes
from tests.topology.stacks import HERE, cluster

DUAL_STACK = HERE / "valid" / "dual-stack-nodes.yaml"


def test_first_address_is_primary() -> None:
    topology = load(cluster(DUAL_STACK))
    node = topology.node("worker-01")
    assert (str(node.address), list(map(str, node.addresses))) == ("192.168.1.131", ["192.168.1.131", "fd00:1::131"])
    assert [topology.with_prefix(address) for address in node.addresses] == ["192.168.1.131/24", "fd00:1::131/64"]
    assert topology.endpoint.url == "https://192.168.1.120:6443"


def test_range_increments_both_addresses() -> None:
    raw = {"nodes": [{"name": "worker", "count": 3, "address": ["10.0.0.9", "fd00::9"]}]}
    addresses = [node["address"] for node in expand_nodes(raw).cluster["nodes"]]
    assert addresses == [["10.0.0.9", "fd00::9"], ["10.0.0.10", "fd00::a"], ["10.0.0.11", "fd00::b"]]


def test_dual_stack_zone_inherits_missing_gateway() -> None:
    raw: Any = cluster(DUAL_STACK)
    raw["zones"] = {"dc1": {"network": ["192.168.1.0/25", "fd00:1::/72"], "gateway": "192.168.1.2"}}
    for node in raw["nodes"]:
        node["zone"] = "dc1"
    raw["nodes"][1]["address"] = ["192.168.1.122", "fd00:1::122"]
    topology = load(raw)
    node = topology.node("worker-01")
    assert [topology.with_prefix(address) for address in node.addresses] == ["192.168.1.122/25", "fd00:1::122/72"]
    assert list(map(str, topology.site_of(node).gateways)) == ["192.168.1.2", "fe80::1"]


def test_ipv6_first_is_used_for_nodes_and_endpoint() -> None:
    topology = load(cluster(HERE / "valid" / "ipv6-first.yaml"))
    assert [str(node.address) for node in topology.nodes] == ["fd00:1::121", "fd00:1::131"]
    assert (topology.endpoint.url, list(map(str, topology.talosconfig_endpoints))) == (
        "https://[fd00:1::120]:6443",
        ["fd00:1::121"],
    )


def test_ipv6_only_cluster_defaults_to_ipv6_subnets() -> None:
    network = load(cluster(HERE / "valid" / "ipv6-alone.yaml")).network
    assert list(map(str, (*network.pod_subnets, *network.service_subnets))) == ["fc00:db8:10::/56", "fc00:db8:20::/112"]
