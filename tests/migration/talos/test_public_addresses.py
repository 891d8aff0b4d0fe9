"""An import never widens a public address to a subnet, because the firewall trusts the node network."""

from ipaddress import IPv4Address

import pytest

from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine, import_cluster
from talos_stacks.migration.talos.stack import network_of
from tests.migration.talos.clusters import ExampleCluster, configurations
from tests.migration.talos.imported import write_import

STATIC = "network: {interfaces: [{interface: eth0, addresses: [5.75.0.11/26], routes: [{gateway: 5.75.0.1}]}]}"


def with_vip(vip: str) -> str:
    return f"network: {{interfaces: [{{interface: eth0, dhcp: true, vip: {{ip: {vip}}}}}]}}"


@pytest.mark.parametrize(
    ("address", "settings", "subnet"),
    [
        ("5.75.0.11", "", "5.75.0.11/32"),
        ("5.75.0.11", STATIC, "5.75.0.11/32"),
        ("5.75.0.11", "kubelet: {nodeIP: {validSubnets: [5.75.0.0/16]}}", "5.75.0.11/32"),
        ("5.75.0.11", with_vip("5.75.9.9"), "5.75.0.11/32"),
        ("192.168.0.11", with_vip("195.201.0.9"), "192.168.0.0/24"),
        ("192.168.0.11", "kubelet: {nodeIP: {validSubnets: [192.0.0.0/8]}}", "192.168.0.0/24"),
        ("100.64.0.11", "", "100.64.0.0/24"),
    ],
)
def test_node_network_has_no_public_address_but_those_of_the_nodes(address, settings, subnet):
    config = parse_configuration(f"machine: {{type: controlplane, {settings}}}")
    assert network_of([Machine("a.yaml", config, "a", IPv4Address(address))], {})["nodes"] == [subnet]


@pytest.mark.slow
def test_cluster_with_static_public_addresses_keeps_its_configs_and_its_firewall_trusts_only_the_nodes(tmp_path):
    texts = {name: text.replace("10.1.0.", "5.75.0.") for name, text in configurations(ExampleCluster()).items()}
    machines = [Machine(name, parse_configuration(text), label=name) for name, text in texts.items()]
    imported = write_import(import_cluster(machines, "prod", tmp_path / "patches"), texts, tmp_path)
    assert any("lists the public addresses" in warning.message for warning in imported.result.warnings)
    plan = imported.plan(lambda cluster: cluster.update(firewall={"talosApi": "192.0.2.0/24"}))
    rules = str([rule.values for rule in imported.config(plan).of_kind("NetworkRuleConfig")])
    assert "5.75.0.21/32" in rules and "5.75.0.0" not in rules
