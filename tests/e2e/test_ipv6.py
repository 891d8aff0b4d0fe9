"""Clusters whose machines are reached over IPv6: etcd, the Kubernetes API, its VIP and this program use it."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

VIP = "fd00:6::5"
NETWORK: dict[str, Any] = {
    "nodes": "fd00:6::/64",
    "gateway": "fe80::1",
    "vip": VIP,
    "interface": "eth0",
    "nameservers": ["fd00:6::1"],
}
BOTH: dict[str, Any] = {
    **NETWORK,
    "nodes": ["fd00:6::/64", "10.6.0.0/24"],
    "vip": [VIP, "10.6.0.5"],
    "podSubnets": ["fd00:244::/56", "10.244.0.0/16"],
    "serviceSubnets": ["fd00:96::/112", "10.96.0.0/12"],
}


def rehearsal(folder: Path, network: dict[str, Any], addresses: dict[str, Any]) -> Rehearsal:
    """The lab stack with other addresses, and with the nodes alone that have one."""
    found = Rehearsal(folder)
    found.topology["network"] = network
    found.topology["imageFactory"] = "https://factory.example.net"
    found.topology["nodes"] = [
        {**node, "address": addresses[node["name"]]} for node in found.topology["nodes"] if node["name"] in addresses
    ]
    found.save()
    return found


def known(living: Rehearsal) -> dict[str, list[str]]:
    """The addresses of each Node, at all of which its machine answers."""
    kubeconfig = living.project / "kubeconfig"
    kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"])
    found: dict[str, list[str]] = json.loads(
        living.command(sys.executable, "-m", "tests.e2e.support.addresses", str(kubeconfig))
    )
    return found


@pytest.fixture(scope="module")
def living(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """Three control planes and a worker with IPv6 alone."""
    names = (*(f"lab-controlplane-0{number}" for number in (1, 2, 3)), "lab-worker-01")
    addresses = {name: f"fd00:6::{number}" for number, name in enumerate(names, 11)}
    alone = rehearsal(tmp_path_factory.mktemp("cluster"), NETWORK, addresses)
    with alone.living():
        yield alone


def test_it_comes_up_and_then_nothing_is_to_do(living: Rehearsal) -> None:
    assert living.steps() == {} and living.journal("violation") == []
    assert {each["ip"] for each in living.journal("vip-taken")} == {VIP}


def test_operators_and_kubernetes_know_the_machines_by_ipv6(living: Rehearsal) -> None:
    own = {node["name"]: [node["address"]] for node in living.topology["nodes"]}
    outputs = living.outputs(secrets=True)
    assert f"server: https://[{VIP}]:6443" in outputs["kubeconfig"]
    assert all(address in outputs["talosconfig"] for addresses in own.values() for address in addresses)
    assert known(living) == own


def test_another_talos_reaches_every_machine(living: Rehearsal) -> None:
    living.topology["versions"]["talos"] = "v1.13.10"
    living.save()
    living.up()
    assert [each["version"] for each in living.journal("installed")].count("v1.13.10") == len(living.topology["nodes"])
    assert living.steps() == {} and living.journal("violation") == []


def test_the_real_kube_apiserver_takes_ipv6_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    own = {"lab-controlplane-01": ["fd00:6::11", "10.6.0.11"], "lab-worker-01": ["fd00:6::21", "10.6.0.21"]}
    with rehearsal(tmp_path, BOTH, own).living() as living:
        wanted = {name: sorted(addresses) for name, addresses in own.items()}
        eventually(lambda: known(living) == wanted, within=60, what="both Nodes with both addresses")
        assert living.steps() == {} and living.journal("violation") == []
