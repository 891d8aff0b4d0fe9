"""The story of a cloud's machines in a private network, which plain Pulumi reaches only at their public addresses."""

import json

import pytest
import yaml

from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.e2e.support.own_machines import PROGRAM, OwnMachines, assert_healthy, assert_replaced, replacing
from tests.e2e.support.rehearsal import Rehearsal, next_patch
from tools.programs import find_program

pytestmark = pytest.mark.stack

KUBECTL = find_program("kubectl")


@pytest.fixture(autouse=True, scope="module")
def without_a_route_to_the_nodes():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_REMOTE", "yes")
        yield


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Machines with two links. Only the worker's public address is fixed."""
    machines = {"cp-1": {}, "cp-2": {}, "cp-3": {}, "worker-1": {"publicAddress": "203.0.113.21"}}
    with OwnMachines(
        tmp_path_factory.mktemp("cloud"), machines, PROGRAM.with_name("cloud_program.py")
    ).deployed() as lab:
        yield lab


def probed_nodes(lab):
    return [entry["method"].rpartition("probe-")[2] for entry in lab.journal("call") if "probe-" in entry["method"]]


def test_new_cluster_has_passed_the_pod_network_check_and_is_reached_from_outside(lab, tmp_path):
    assert_healthy(lab)
    assert sorted(probed_nodes(lab)) == sorted(lab.members())
    (context,) = yaml.safe_load(lab.talosconfig())["contexts"].values()
    assert all(endpoint.startswith("203.0.113.") for endpoint in context["endpoints"])
    (tmp_path / "kubeconfig").write_text(lab.kubeconfig())
    if KUBECTL:
        listed = json.loads(
            lab.command(KUBECTL, "--kubeconfig", str(tmp_path / "kubeconfig"), "get", "nodes", "-ojson")
        )
        addresses = {node["status"]["addresses"][0]["address"] for node in listed["items"]}
        assert addresses == {machine["address"] for machine in lab.machines().values()}


def test_talos_is_upgraded(lab):
    version = lab.config["own:versions"]["talos"] = next_patch(lab.config["own:versions"]["talos"])
    lab.write()
    lab.up()
    assert {machine["talos"] for machine in lab.machines().values()} == {version}
    assert_healthy(lab)


def test_two_machines_cannot_share_a_public_address_during_a_replacement(lab):
    before = lab.machines().keys()
    assert "worker-1 keeps its address" in lab.up(*replacing("worker-1"), fails=True)
    assert lab.machines().keys() == before


def test_old_control_plane_leaves_at_its_old_public_address(lab):
    since, old = len(lab.journal()), lab.members()["cp-1"]
    lab.up(*replacing("cp-1"))
    assert_replaced(lab.journal()[since:], old, lab.members()["cp-1"])
    assert_healthy(lab)
    assert lab.steps() == {}
    assert "4 of 4 nodes ready" in lab.cli("status")


def test_destroy_resets_and_deletes_every_machine(lab):
    since, machines = len(lab.journal()), sorted(lab.machines())
    lab.command("env", "PULUMI_OPTION_IGNORE_PROTECT=true", "pulumi", "destroy", "--yes", "--skip-preview")
    assert sorted(lab.machines_with("reset", since)) == machines and (lab.machines(), lab.state()) == ({}, [])
    assert {entry["invariant"] for entry in lab.journal("violation")} <= {QUORUM, TWO_DOWN}  # All are reset at once.


def test_stack_file_with_machines_behind_nat_stops_at_swapped_addresses_and_then_comes_up(tmp_path):
    lab = Rehearsal(tmp_path)
    nodes = [
        {"name": "cp", "role": "controlplane", "address": "10.42.0.11", "publicAddress": "203.0.113.11"},
        {"name": "worker", "role": "worker", "address": "10.42.0.21", "publicAddress": "203.0.113.21"},
    ]
    platform = {"kind": "bare-metal", "talosPlatform": "aws"}
    versions = lab.topology["versions"]
    lab.topology = {"name": "nat", "versions": versions, "platform": platform, "network": {"nodes": "10.42.0.0/24"}}
    lab.topology["nodes"] = nodes
    lab.topology["waivers"] = [{"check": "open-security-groups", "reason": "nobody can reach a lab"}]
    lab.write()
    lab.start()

    def swap():
        nodes[0]["publicAddress"], nodes[1]["publicAddress"] = nodes[1]["publicAddress"], nodes[0]["publicAddress"]
        lab.write()

    try:
        swap()
        assert "does not have 10.42.0." in lab.up(fails=True) and lab.machines_with("configuration") == []
        swap()
        lab.up()
        assert all(machine["joined"] for machine in lab.machines().values())
        assert "server: https://203.0.113.11:6443" in lab.kubeconfig()
        assert lab.cli_result("status").returncode == 0  # No upgrade is pending for the image that they have booted.
        (found,) = json.loads(lab.cli("discover", "203.0.113.21", "--output", "json"))["machines"]
        assert found["node"] == "worker"
    finally:
        lab.down()
