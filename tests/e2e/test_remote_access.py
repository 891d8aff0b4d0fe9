"""A cluster that is created on site, and then operated from a network that reaches only its endpoints."""

import json

import pytest
import yaml

from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.stack
ACCESS = {"talosEndpoints": ["100.64.0.11", "vpn.example.net:50012"], "kubernetesUrl": "https://vpn.example.net:16443"}


def node(name, role, number):
    return {"name": name, "role": role, "address": f"10.9.0.{number}", "installDisk": {"serial": f"S{number}"}}


def test_worker_without_a_route_is_upgraded_and_configured_without_the_key(tmp_path, monkeypatch):
    """The key only lays out the lab's remote network, in which the control plane has a route."""
    rehearsal = Rehearsal(tmp_path)
    rehearsal.topology = small_cluster("bare-metal") | {"remoteAccess": {"talosEndpoints": ["10.30.0.111"]}}
    rehearsal.topology["rollout"] = {"timeout": 90}
    rehearsal.save()
    with rehearsal.deployed():
        del rehearsal.topology["remoteAccess"]
        rehearsal.topology["versions"]["talos"] = NEXT_TALOS_PATCH
        rehearsal.patch("worker/90-label.yaml", node_label("site", "remote"))
        rehearsal.write()
        monkeypatch.setenv("LAB_REMOTE", "yes")
        rehearsal.up()
        status = json.loads(rehearsal.cli_result("status", "--output", "json").stdout)
    assert [(row["version"], row["configState"]) for row in status["nodes"]] == [(NEXT_TALOS_PATCH, "applied")] * 2


@pytest.fixture(scope="module")
def remote(tmp_path_factory):
    rehearsal = Rehearsal(tmp_path_factory.mktemp("remote"))
    del rehearsal.topology["imageFactory"]
    rehearsal.topology |= {
        "network": {"nodes": "10.9.0.0/24", "gateway": "10.9.0.1", "vip": "10.9.0.5", "interface": "eth0"},
        "nodes": [*(node(f"cp-{index}", "controlplane", 10 + index) for index in (1, 2, 3)), node("w-1", "worker", 21)],
        "rollout": {"timeout": 90},
        "remoteAccess": ACCESS,
    }
    rehearsal.save()
    with rehearsal.deployed(), pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_REMOTE", "yes")
        yield rehearsal
        assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_status_and_the_outputs_use_the_endpoints(remote):
    status = json.loads(remote.cli_result("status", "--output", "json").stdout)
    assert [row["stage"] for row in status["nodes"]] == ["running"] * 4 and status["cluster"]["endpointAnswers"]
    outputs = remote.outputs(secrets=True)
    assert yaml.safe_load(outputs["talosconfig"])["contexts"]["lab"]["endpoints"] == ACCESS["talosEndpoints"]
    assert f"server: {ACCESS['kubernetesUrl']}" in outputs["kubeconfig"]


@pytest.mark.exhaustive
def test_what_needs_a_direct_route_changes_nothing(remote):
    remote.topology["nodes"].append(node("w-2", "worker", 22))
    remote.write()
    remote.topology["nodes"].pop()
    assert "w-2 (10.9.0.22): this host has no direct route" in remote.up(fails=True)
    remote.write()
    assert "has no direct route" in remote.cli("replace", "w-1", "--yes", fails=True)
    assert "has no direct route" in remote.cli("destroy", "--yes", fails=True)
    assert remote.journal("reset") == []


@pytest.mark.exhaustive
def test_upgrade_reboots_every_node_including_the_endpoints(remote):
    remote.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    remote.write()
    remote.up()
    status = json.loads(remote.cli_result("status", "--output", "json").stdout)
    assert [row["version"] for row in status["nodes"]] == [NEXT_TALOS_PATCH] * 4


@pytest.mark.exhaustive
def test_talos_ca_is_rotated_and_a_worker_retires(remote):
    remote.topology["secrets"] = {"generate": True, "rotations": {"talos": 1}}
    remote.topology["allowSchedulingOnControlPlanes"] = True
    remote.node("w-1")["retire"] = True
    remote.write()
    remote.up()
    assert remote.machines_with("reset") == ["w-1"]
    assert remote.steps() == {}
