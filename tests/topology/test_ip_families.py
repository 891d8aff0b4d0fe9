"""Families of IP in a topology: one address means what it always meant, and the first of two is the one that counts."""

from typing import Any

from talos_stacks.topology import load
from talos_stacks.topology.node_ranges import in_full
from tests.topology.stacks import HERE, cluster

BOTH = HERE / "valid" / "dual-stack-nodes.yaml"


def test_the_first_address_is_the_one_by_which_a_machine_is_reached() -> None:
    topology = load(cluster(BOTH))
    node = topology.node("worker-01")
    assert (str(node.address), list(map(str, node.addresses))) == ("192.168.1.131", ["192.168.1.131", "fd00:1::131"])
    assert [topology.with_prefix(each) for each in node.addresses] == ["192.168.1.131/24", "fd00:1::131/64"]
    assert topology.endpoint.url == "https://192.168.1.120:6443"


def test_a_range_counts_both_addresses_up() -> None:
    raw = {"nodes": [{"name": "worker", "count": 3, "address": ["10.0.0.9", "fd00::9"]}]}
    found = [node["address"] for node in in_full(raw).cluster["nodes"]]
    assert found == [["10.0.0.9", "fd00::9"], ["10.0.0.10", "fd00::a"], ["10.0.0.11", "fd00::b"]]


def test_a_zone_has_a_network_of_each_family_and_takes_the_gateway_that_it_lacks_from_the_network() -> None:
    raw: Any = cluster(BOTH)
    raw["zones"] = {"dc1": {"network": ["192.168.1.0/25", "fd00:1::/72"], "gateway": "192.168.1.2"}}
    for node in raw["nodes"]:
        node["zone"] = "dc1"
    raw["nodes"][1]["address"] = ["192.168.1.122", "fd00:1::122"]
    topology = load(raw)
    node = topology.node("worker-01")
    assert [topology.with_prefix(each) for each in node.addresses] == ["192.168.1.122/25", "fd00:1::122/72"]
    assert list(map(str, topology.site_of(node).gateways)) == ["192.168.1.2", "fe80::1"]


def test_with_ipv6_first_machines_and_the_api_are_reached_over_it() -> None:
    topology = load(cluster(HERE / "valid" / "ipv6-first.yaml"))
    assert [str(node.address) for node in topology.nodes] == ["fd00:1::121", "fd00:1::131"]
    assert (topology.endpoint.url, list(map(str, topology.talosconfig_endpoints))) == (
        "https://[fd00:1::120]:6443",
        ["fd00:1::121"],
    )


def test_pods_and_services_of_machines_with_ipv6_alone_have_talos_own_networks_of_ipv6() -> None:
    network = load(cluster(HERE / "valid" / "ipv6-alone.yaml")).network
    assert list(map(str, (*network.pod_subnets, *network.service_subnets))) == ["fc00:db8:10::/56", "fc00:db8:20::/112"]
