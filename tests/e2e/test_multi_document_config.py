"""A cluster whose links, addresses and images need many documents in its configs.

Its nodes, VIPs and pods are dual-stack. One worker is an ARM board, and the other has a separate storage network.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from talos_stacks.machinery import parse_configuration
from tests.e2e.support.kubernetes_api import node_addresses, node_architectures
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import NEXT_KUBERNETES_PATCH, TALOS

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

VIPS = ["10.5.0.5", "fd00:5::5"]
BOND = {
    "name": "bond0",
    "mtu": 1500,
    "bond": {"members": ["0000:18:00.0", "0000:18:00.1"]},
    "vlan": {"id": 20},
}
NETWORK: dict[str, Any] = {
    "nodes": ["10.5.0.0/24", "fd00:5::/64"],
    "gateway": ["10.5.0.1", "fe80::1"],
    "vip": VIPS,
    "podSubnets": ["10.244.0.0/16", "fd00:244::/56"],
    "serviceSubnets": ["10.96.0.0/12", "fd00:96::/112"],
}
BOARD = {"architecture": "arm64", "overlay": {"image": "siderolabs/sbc-jetson", "name": "jetson_nano"}}
STORAGE = {
    "enp4s0": {"mtu": 9000, "addresses": ["10.20.0.14/24"], "routes": [{"to": "10.21.0.0/16", "via": "10.20.0.1"}]},
    "bond0": {"vlans": [{"id": 30, "addresses": ["10.30.0.14/24"]}]},
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["platform"]["link"] = BOND
    rehearsal.topology["network"] = NETWORK
    for number, node in enumerate(rehearsal.topology["nodes"], 11):
        node["address"] = [f"10.5.0.{number}", f"fd00:5::{number}"]
    rehearsal.topology["images"]["board"] = BOARD
    rehearsal.node("lab-worker-02")["image"] = "board"
    rehearsal.node("lab-worker-01")["otherLinks"] = STORAGE
    rehearsal.topology["rollout"] = {"timeout": 60, "workersAtOnce": 2}
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def test_cluster_comes_up_and_converges(cluster: Rehearsal) -> None:
    assert cluster.steps() == {} and cluster.journal("violation") == []
    assert {entry["version"] for entry in cluster.journal("installed")} == {TALOS}


def test_arm_board_has_its_own_installer_and_architecture_label(cluster: Rehearsal) -> None:
    images = {entry["machine"]: entry["image"] for entry in cluster.journal("installed")}
    board = images.pop("lab-worker-02")
    assert len(set(images.values())) == 1 and board not in images.values()
    architectures = cluster.call(node_architectures, cluster.kubeconfig())
    assert architectures == dict.fromkeys(images, "amd64") | {"lab-worker-02": "arm64"}


def test_nodes_and_vips_answer_on_both_ip_families(cluster: Rehearsal) -> None:
    assert {entry["ip"] for entry in cluster.journal("vip-taken")} == set(VIPS)
    expected = {node["name"]: sorted(node["address"]) for node in cluster.topology["nodes"]}
    kubeconfig = cluster.kubeconfig()
    for host in (VIPS[0], f"[{VIPS[1]}]"):
        assert cluster.call(node_addresses, kubeconfig.replace(f"//{VIPS[0]}:", f"//{host}:")) == expected


def test_kubernetes_upgrade_and_ca_rotation_reach_every_node(cluster: Rehearsal) -> None:
    before = {name: parse_configuration(text) for name, text in cluster.configurations().items()}
    cluster.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
    cluster.topology["secrets"] = {"generate": True, "rotations": {"kubernetes": 1, "talos": 1}}
    cluster.save()
    cluster.up()
    after = {name: parse_configuration(text) for name, text in cluster.configurations().items()}
    assert {config.find("machine", "kubelet", "image") for config in after.values()} == {
        f"ghcr.io/siderolabs/kubelet:{NEXT_KUBERNETES_PATCH}"
    }
    for part in ("machine", "cluster"):
        (new,) = {config.find(part, "ca", "crt") for config in after.values()}
        assert new not in {config.find(part, "ca", "crt") for config in before.values()}
    assert cluster.steps() == {} and cluster.journal("violation") == []
