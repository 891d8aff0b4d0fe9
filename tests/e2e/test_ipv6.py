"""Clusters in which etcd, the Kubernetes API, its VIP and this program all use IPv6."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.support.kubernetes_api import node_addresses
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import INSTALLED_KUBERNETES, NEXT_TALOS_PATCH
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.xdist_group("kubernetes")]

VIP = "fd00:6::5"
NETWORK: dict[str, Any] = {
    "nodes": "fd00:6::/64",
    "gateway": "fe80::1",
    "vip": VIP,
    "interface": "eth0",
    "nameservers": ["fd00:6::1"],
}
DUAL_STACK: dict[str, Any] = {
    **NETWORK,
    "nodes": ["fd00:6::/64", "10.6.0.0/24"],
    "vip": [VIP, "10.6.0.5"],
    "podSubnets": ["fd00:244::/56", "10.244.0.0/16"],
    "serviceSubnets": ["fd00:96::/112", "10.96.0.0/12"],
}


def with_addresses(folder: Path, network: dict[str, Any], addresses: dict[str, Any]) -> Rehearsal:
    """Return the stack ``lab`` with another network, and only the nodes in ``addresses``."""
    rehearsal = Rehearsal(folder)
    rehearsal.topology["network"] = network
    rehearsal.topology["imageFactory"] = "https://factory.example.net"
    rehearsal.topology["nodes"] = [
        {**node, "address": addresses[node["name"]]}
        for node in rehearsal.topology["nodes"]
        if node["name"] in addresses
    ]
    rehearsal.save()
    return rehearsal


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """Three control planes and a worker that have only IPv6 addresses."""
    names = (*(f"lab-controlplane-0{number}" for number in (1, 2, 3)), "lab-worker-01")
    addresses = {name: f"fd00:6::{number}" for number, name in enumerate(names, 11)}
    rehearsal = with_addresses(tmp_path_factory.mktemp("cluster"), NETWORK, addresses)
    with rehearsal.deployed():
        yield rehearsal


def test_cluster_comes_up_and_converges(cluster: Rehearsal) -> None:
    assert cluster.steps() == {} and cluster.journal("violation") == []
    assert {entry["ip"] for entry in cluster.journal("vip-taken")} == {VIP}


def test_credentials_and_nodes_have_ipv6_addresses(cluster: Rehearsal) -> None:
    expected = {node["name"]: [node["address"]] for node in cluster.topology["nodes"]}
    outputs = cluster.outputs(secrets=True)
    assert f"server: https://[{VIP}]:6443" in outputs["kubeconfig"]
    assert all(address in outputs["talosconfig"] for addresses in expected.values() for address in addresses)
    assert cluster.call(node_addresses, outputs["kubeconfig"]) == expected


def test_talos_upgrade_reaches_every_node(cluster: Rehearsal) -> None:
    cluster.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    cluster.save()
    cluster.up()
    assert [entry["version"] for entry in cluster.journal("installed")].count(NEXT_TALOS_PATCH) == len(
        cluster.topology["nodes"]
    )
    assert cluster.steps() == {} and cluster.journal("violation") == []


def test_real_api_server_accepts_ipv6_as_primary_family(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    addresses = {"lab-controlplane-01": ["fd00:6::11", "10.6.0.11"], "lab-worker-01": ["fd00:6::21", "10.6.0.21"]}
    cluster = with_addresses(tmp_path, DUAL_STACK, addresses)
    cluster.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    cluster.save()
    with cluster.deployed():
        expected, kubeconfig = {name: sorted(pair) for name, pair in addresses.items()}, cluster.kubeconfig()
        eventually(lambda: cluster.call(node_addresses, kubeconfig) == expected, within=60, what="dual-stack Nodes")
        assert cluster.steps() == {} and cluster.journal("violation") == []
