"""The example stack ``openstack`` on a simulated cloud, with one worker, IPv6 addresses and Talos endpoints."""

import json
from itertools import groupby, takewhile

import pytest
import yaml

from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from talos_stacks.simulator.rehearsal.replay import History
from talos_stacks.state import StateIndex
from tests.advice.reading import arguments_of
from tests.e2e.support.killing import checkpoint
from tests.e2e.support.limits import room_for
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack

FIRST, SECOND, THIRD = (f"openstack-controlplane-0{number}" for number in (1, 2, 3))
WORKER = "openstack-worker-01"
ACCESS = {"talosEndpoints": ["100.64.0.11", "vpn.example.net:50012"], "kubernetesUrl": "https://vpn.example.net:16443"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """The cloud had room for only three servers in the first update, which a saved plan then finished."""
    folder = tmp_path_factory.mktemp("openstack")
    rehearsal = Rehearsal(folder, "openstack")
    rehearsal.topology["nodes"].pop()
    rehearsal.topology["remoteAccess"] = ACCESS
    network = rehearsal.topology["network"]
    for key, ipv6 in (("nodes", "fd00:20::/64"), ("gateway", "fd00:20::1"), ("vip", "fd00:20::5")):
        network[key] = [network[key], ipv6]
    for number, node in enumerate(rehearsal.topology["nodes"], 11):
        node["address"] = [node["address"], f"fd00:20::{number}"]
    rehearsal.save()
    try:
        rehearsal.start()
        with room_for(3, folder):
            assert "Quota exceeded for instances" in rehearsal.up(fails=True)
        assert "is replaced, because its creation failed" in " ".join(rehearsal.save_plan().split())
        rehearsal.apply_plan()
        yield rehearsal
    finally:
        rehearsal.down()


def data_volume(cluster):
    return StateIndex.of_deployment(checkpoint(cluster)).existing("Volume")[f"{WORKER}-data"]


def assert_matches_files(cluster):
    status = json.loads(cluster.cli_result("status", "--output", "json").stdout)
    assert (status["todo"], status["findings"]) == ([], []) and status["cluster"]["endpointAnswers"]
    assert cluster.journal("violation") == []


def test_second_update_replaces_the_failed_server_and_finishes_the_cluster(cluster):
    joined = {name: machine["joined"] for name, machine in cluster.machines().items()}
    assert joined == dict.fromkeys((FIRST, SECOND, THIRD, WORKER), True)
    assert not any(entry["disks"] for entry in cluster.journal("hardware-assumed"))
    assert cluster.journal("volume-failed") == cluster.journal("violation") == []
    assert cluster.steps() == {}
    outputs = cluster.outputs(secrets=True)
    assert yaml.safe_load(outputs["talosconfig"])["contexts"]["openstack"]["endpoints"] == ACCESS["talosEndpoints"]
    assert yaml.safe_load(outputs["kubeconfig"])["clusters"][0]["cluster"]["server"] == ACCESS["kubernetesUrl"]


def test_servers_are_resized_one_at_a_time_from_a_network_that_reaches_only_the_endpoints(cluster, monkeypatch):
    monkeypatch.setenv("LAB_REMOTE", "yes")
    since = len(cluster.journal())
    cluster.node(FIRST)["flavor"], cluster.node(WORKER)["flavor"] = "m1.xlarge", "m1.large"
    cluster.patch("worker/90-label.yaml", node_label("site", "remote"))
    cluster.write()
    cluster.up()

    events = ((entry["machine"], entry["event"]) for entry in cluster.journal()[since:])
    steps = [step for step, _ in groupby(event for event in events if event[1] in ("power-off", "boot"))]
    assert steps == [(name, event) for name in (FIRST, WORKER) for event in ("power-off", "boot")]
    assert History(cluster.journal(), since).drains == 2
    assert cluster.machines_with("configuration", since) == [WORKER]
    assert_matches_files(cluster)


def test_advised_command_replaces_one_server_at_a_time_and_keeps_the_data_volume(cluster):
    since, volume, replaced = len(cluster.journal()), data_volume(cluster), [SECOND, WORKER]
    for name in replaced:
        cluster.node(name)["bootVolume"] = {"size": 40, "type": "ssd"}
    cluster.write()
    error = cluster.up(fails=True)
    assert cluster.machines_with("reset", since) == []
    cluster.cli(*takewhile(lambda word: word != "--stack", arguments_of(error, "replace")), "--yes")

    names = [entry["machine"] for entry in cluster.journal()[since:] if entry["event"] in ("reset", "configuration")]
    assert names[::2] == names[1::2], "each node gets its config before the next one is reset"
    assert sorted(names[::2]) == replaced
    for event in ("etcd-left", "etcd-voting"):
        assert sorted(cluster.machines_with(event, since)) == [SECOND]
    assert data_volume(cluster).id == volume.id
    assert_matches_files(cluster)


def test_destroy_leaves_only_the_boot_image_and_the_external_network(cluster):
    cluster.cli("destroy", "--yes")
    assert not checkpoint(cluster).get("resources") and cluster.machines() == {}
    things = json.loads((cluster.run.folder / "openstack.json").read_text())["things"].values()
    assert sorted(thing["kind"] for thing in things) == ["image", "network"]
    assert {entry["invariant"] for entry in cluster.journal("violation")} <= {QUORUM, TWO_DOWN}, "only etcd may end"
