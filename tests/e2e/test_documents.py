"""A cluster whose configurations are in the documents of Talos 1.14, from its first day to other versions and CAs.

Its machines, their VIPs and their pods have addresses of both families of IP. One worker is a board with an ARM
processor, and one has a network of its own for storage.
"""

import json
import sys
from collections.abc import Iterator
from typing import Any

import pytest

from talos_stacks.machinery import parse_configuration
from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack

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
def living(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["versions"] = {"talos": "v1.14.1", "kubernetes": "v1.36.2", "contract": "v1.14"}
    rehearsal.topology["platform"]["link"] = BOND
    rehearsal.topology["network"] = NETWORK
    for number, node in enumerate(rehearsal.topology["nodes"], 11):
        node["address"] = [f"10.5.0.{number}", f"fd00:5::{number}"]
    rehearsal.topology["images"]["board"] = BOARD
    rehearsal.node("lab-worker-02")["image"] = "board"
    rehearsal.node("lab-worker-01")["otherLinks"] = STORAGE
    rehearsal.topology["rollout"] = {"timeout": 60, "workersAtOnce": 2}
    rehearsal.save()
    with rehearsal.living():
        yield rehearsal


def test_it_comes_up_and_then_nothing_is_to_do(living: Rehearsal) -> None:
    assert living.steps() == {} and living.journal("violation") == []
    assert {each["version"] for each in living.journal("installed")} == {"v1.14.1"}


def test_the_board_has_an_installer_of_its_own_and_kubernetes_knows_its_processors(living: Rehearsal) -> None:
    images = {each["machine"]: each["image"] for each in living.journal("installed")}
    board = images.pop("lab-worker-02")
    assert len(set(images.values())) == 1 and board not in images.values()
    kubeconfig = living.project / "kubeconfig"
    kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"])
    found = json.loads(living.command(sys.executable, "-m", "tests.e2e.support.architectures", str(kubeconfig)))
    assert found == dict.fromkeys(images, "amd64") | {"lab-worker-02": "arm64"}


def test_machines_answer_at_both_addresses_and_kubernetes_knows_both(living: Rehearsal) -> None:
    assert {each["ip"] for each in living.journal("vip-taken")} == set(VIPS)
    own = {node["name"]: sorted(node["address"]) for node in living.topology["nodes"]}
    kubeconfig = living.project / "kubeconfig"
    for host in (VIPS[0], f"[{VIPS[1]}]"):
        kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"].replace(f"//{VIPS[0]}:", f"//{host}:"))
        assert json.loads(living.command(sys.executable, "-m", "tests.e2e.support.addresses", str(kubeconfig))) == own


@pytest.mark.exhaustive
def test_another_kubernetes_and_other_authorities_reach_every_machine(living: Rehearsal) -> None:
    before = {name: parse_configuration(text) for name, text in living.configurations().items()}
    living.topology["versions"]["kubernetes"] = "v1.36.3"
    living.topology["secrets"] = {"generate": True, "rotations": {"kubernetes": 1, "talos": 1}}
    living.save()
    living.up()
    after = {name: parse_configuration(text) for name, text in living.configurations().items()}
    assert {each.find("machine", "kubelet", "image") for each in after.values()} == {
        "ghcr.io/siderolabs/kubelet:v1.36.3"
    }
    for part in ("machine", "cluster"):
        (new,) = {each.find(part, "ca", "crt") for each in after.values()}
        assert new not in {each.find(part, "ca", "crt") for each in before.values()}
    assert living.steps() == {} and living.journal("violation") == []
