"""An import writes the Talos platform and the addresses that the nodes report, and keeps their configs."""

import re
from ipaddress import IPv4Address

import pytest

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine, import_cluster
from tests.migration.talos.clusters import MACHINES, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.imported import write_import

pytestmark = pytest.mark.slow
EXPOSED = {("open-security-groups", name) for name in MACHINES}
"""Each node has its own waiver, so that the public address of a later node needs a firewall."""


def waived(topology):
    return {(waiver.check, waiver.node) for waiver in topology.waivers}


@pytest.mark.parametrize("platform", ["hcloud", "aws", "vmware", "metal"])
def test_plain_image_of_an_imported_cluster_has_the_installer_of_its_platform(tmp_path, platform):
    texts = configurations(ExampleCluster())
    machines = [
        Machine(name, parse_configuration(text), label=name, talos_platform=platform) for name, text in texts.items()
    ]
    imported = write_import(import_cluster(machines, "prod", tmp_path / "patches"), texts, tmp_path)
    topology = imported.plan(lambda cluster: cluster.update(images={})).topology
    assert f"/{platform}-installer/" in NodeFacts(topology, topology.nodes[0]).installer


DUAL_STACK = """
cluster:
  network: {podSubnets: [10.244.0.0/16, 'fd00:1::/56'], serviceSubnets: [10.96.0.0/12, 'fd00:2::/112']}
"""


@pytest.mark.parametrize(
    ("prefix", "is_static", "networks"),
    [
        ("fd00:9::", True, ["fd00:9::/64"]),
        ("2a01:4f8::", True, ["2a01:4f8::11/128", "2a01:4f8::12/128", "2a01:4f8::21/128"]),
        ("fd00:9::", False, ["fd00:9::11/128", "fd00:9::12/128", "fd00:9::21/128"]),
    ],
)
def test_dual_stack_cluster_is_imported_with_both_addresses(tmp_path, prefix, is_static, networks):
    texts, machines = configurations(OlderCluster(all=(DUAL_STACK,))), []
    for name, (address, _) in MACHINES.items():
        second = prefix + address[-2:]
        if is_static:
            texts[name] = re.sub(rf"( *- ){address}/24\n", rf"\g<0>\g<1>{second}/64\n", texts[name])
        reported = frozenset(() if is_static else (address, second, name))
        machines.append(Machine(name, parse_configuration(texts[name]), label=name, node_addresses=reported))
    plan = write_import(import_cluster(machines, "prod", tmp_path / "patches"), texts, tmp_path).plan()
    assert [*map(str, plan.topology.node("worker-1").addresses)] == ["10.1.0.21", f"{prefix}21"]
    assert [*map(str, plan.topology.network.nodes)] == ["10.1.0.0/24", *networks]
    assert not any("have only IPv4" in warning for warning in plan.warnings)
    assert waived(plan.topology) == (EXPOSED if prefix.startswith("2") else set())


KUBELET_IN_PRIVATE_NETWORK = "machine: {kubelet: {nodeIP: {validSubnets: [10.1.0.0/24]}}}"


def test_node_that_is_reached_at_a_public_address_keeps_its_private_one(tmp_path):
    texts = configurations(OlderCluster(all=(KUBELET_IN_PRIVATE_NETWORK,)))
    public = {name: IPv4Address(f"203.0.113.{address[-2:]}") for name, (address, _) in MACHINES.items()}
    machines = [Machine(name, parse_configuration(texts[name]), "", public[name], label=name) for name in texts]
    topology = write_import(import_cluster(machines, "prod", tmp_path / "patches"), texts, tmp_path).plan().topology
    assert topology.public_addresses == {address: str(public[name]) for name, (address, _) in MACHINES.items()}
    assert [*map(str, topology.network.nodes)] == ["10.1.0.0/24"] and waived(topology) == EXPOSED
