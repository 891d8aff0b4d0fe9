"""The commands after an update has drained kubeadm machines, and has not removed them."""

import json
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.cli.commands import reset
from talos_stacks.engine import backend, stack_state
from talos_stacks.engine.cluster.unfinished import revert_removals
from talos_stacks.engine.status import collect
from talos_stacks.lifecycle.kubeadm_removal.machine import REMOVAL
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.topology import load
from tests.cli.destroy.support import write_stack
from tests.lifecycle.kubeadm_removal.fake_openstack import (
    CREDENTIAL,
    URL,
    cloud,
    empty_pool,
    pool_addresses,
    provider_entry,
)
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.memory_cluster.errors import HttpError

pytestmark = pytest.mark.slow


@pytest.fixture
def migration(empty_memory):
    return Migration(empty_memory)


@pytest.fixture
def memory(migration):
    return migration.memory


@pytest.fixture
async def openstack():
    """The resources of a fake OpenStack, and the requests to it."""
    things = empty_pool()
    async with cloud({}, None, things) as (_, requests):
        yield things, requests


def write_stack_with_secret(cluster, pulumi_cli):
    key = "talos-stacks:openstackSecret"
    pulumi_cli.config[key] = {"value": CREDENTIAL["secret"], "secret": True}
    config = {"talos-stacks:cluster": cluster, key: {"secure": "encrypted"}}
    Path("Pulumi.lab.yaml").write_text(json.dumps({"config": config}))


@pytest.mark.parametrize(
    ("node", "old", "advice"), [("cp1", "old1", "run no further update, and take"), ("w1", "old-worker", "upTo to cp1")]
)
def test_reset_uncordons_the_old_machine_before_its_own_drain(run, migration, memory, node, old, advice):
    write_stack(migration.settings())
    memory.kubernetes.cordon(old, CORDON)
    code, out, err = run("reset", node, "--yes")
    assert code == 0, err
    assert memory.changes[:2] == [f"uncordon {old}", f"cordon {node}"] and advice in out


def test_reset_names_the_old_machine_that_is_off(run, migration, memory):
    write_stack(migration.settings())
    memory.kubernetes.cordon("old-worker", CORDON)
    memory["old-worker"].power_off()
    assert "old-worker is down" in run("reset", "w1", "--yes")[2]


def test_reset_of_a_dead_successor_goes_back_and_says_that_nothing_was_erased(run, migration, memory):
    write_stack(migration.settings())
    memory["w1"].power_off()
    code, out, err = run("reset", "w1", "--yes")
    assert (code, memory.requests("Reset")) == (0, []) and "was not erased" in out and "was reset" not in out, err
    assert "w1" not in memory.kubernetes.nodes and "keep it off" in err


def test_recover_lifts_only_our_cordon(run, migration, memory):
    write_stack(migration.settings())
    memory.kubernetes.cordon("old1", CORDON)
    memory.kubernetes.cordon("old2")
    code, out, err = run("recover")
    assert (code, memory.changes) == (0, ["uncordon old1"]), err
    assert "your load balancer" in out


@pytest.mark.parametrize("is_updating", [False, True])
def test_status_names_our_cordon_without_a_talos_control_plane(run, migration, memory, monkeypatch, is_updating):
    monkeypatch.setattr(backend, "is_updating", lambda _: is_updating)
    monkeypatch.setattr(collect, "_query_takeovers", AsyncMock(return_value=[]))
    monkeypatch.setattr(collect, "address_map", Mock(url=lambda *_: f"https://{memory['old3'].address}:6443"))
    write_stack(migration.settings())
    memory["cp1"].power_off()
    memory["w1"].power_off()
    memory.kubernetes.cordon("old1", CORDON)
    memory.kubernetes.cordon("old2")
    _, out, err = run("status")
    assert "old1: its removal is unfinished, so it is cordoned" in out and "old2: its removal" not in out, err
    assert ("talos-stacks recover" in out) is not is_updating


@pytest.mark.parametrize("command", ["recover", "reset cp1 --yes"])
def test_pool_member_returns_with_the_stacks_login(run, migration, memory, pulumi_cli, openstack, command):
    things, requests = openstack
    write_stack_with_secret(migration.openstack_settings(), pulumi_cli)
    pulumi_cli.resources.append(provider_entry(URL))
    migration.mark("old1")
    code, out, err = run(*command.split())
    assert (code, pool_addresses(things)) == (0, [memory["old1"].address]), out + err
    assert CREDENTIAL["secret"].encode() in requests[0].body and CREDENTIAL["secret"] not in out + err


@pytest.mark.parametrize("obstacle", ["another server", "no secret", "another platform"])
def test_marker_stays_without_a_trusted_login(run, migration, memory, pulumi_cli, openstack, obstacle):
    _, requests = openstack
    cluster = migration.settings() if obstacle == "another platform" else migration.openstack_settings()
    write_stack_with_secret(cluster, pulumi_cli)
    pulumi_cli.resources.append(provider_entry("https://other.invalid" if obstacle == "another server" else URL))
    if obstacle == "no secret":
        pulumi_cli.config.clear()
    migration.mark("old1")
    _, out, err = run("recover")
    assert "old1" in out, err
    assert requests == [] and REMOVAL in memory.kubernetes.annotations("old1")


def test_reset_without_a_state_returns_the_machine_to_service(run, migration, memory, monkeypatch):
    monkeypatch.setattr(stack_state, "read_if_available", lambda _: None)
    write_stack(migration.settings())
    memory.kubernetes.cordon("old1", CORDON)
    code, _, err = run("reset", "w1", "--yes", "--talosconfig", "talosconfig")
    assert (code, memory.changes[:1]) == (0, ["uncordon old1"]), err


def test_stack_without_a_migration_has_nothing_to_undo(settings, memory):
    revert_removals(Mock(topology=load(settings)), memory.report)
    assert memory.calls == []


def workload_records(memory):
    return list(memory.kubernetes.workload_records)


@pytest.mark.parametrize("node", ["w1", "cp1"])
def test_reset_leaves_no_record_of_its_workloads_in_the_kubeadm_cluster(run, migration, memory, node):
    write_stack(migration.settings())
    memory.workloads.uses_control_planes = True
    memory.workloads.add("agent", "DaemonSet")
    code, _, err = run("reset", node, "--yes")
    assert (code, workload_records(memory)) == (0, []), err


def test_record_of_the_workloads_stays_once_no_kubeadm_node_is_left(run, migration, memory):
    write_stack(migration.settings())
    for old in ("old1", "old2", "old3", "old-worker"):
        del memory.kubernetes.nodes[old]
    memory.workloads.add("agent", "DaemonSet")
    code, _, err = run("reset", "w1", "--yes")
    assert (code, len(workload_records(memory))) == (0, 1), err


def test_reset_names_the_record_that_it_cannot_remove(run, migration, memory):
    write_stack(migration.settings())
    memory.workloads.add("agent", "DaemonSet")
    memory.after("Reset", lambda: memory.fail("patch configmaps/*", HttpError(403)))
    code, _, err = run("reset", "w1", "--yes")
    assert code == 0 and "may still have a record of the workloads of w1" in err


def test_reset_of_a_retiring_worker_is_no_way_back(run, migration, memory):
    cluster = migration.settings()
    memory.add("w2", "worker")
    worker = {"name": "w2", "role": "worker", "address": memory["w2"].address, "installDisk": {"serial": "SYSTEM"}}
    write_stack(cluster | {"nodes": [*cluster["nodes"], worker | {"retire": True}]})
    code, out, err = run("reset", "w2", "--yes")
    assert code == 0 and "w2 was reset" in out and "go back" not in out, err


@pytest.mark.parametrize(
    ("node", "predecessor", "leaves_load_balancer"), [("cp1", "", True), ("cp1", "old1", False), ("w1", "", False)]
)
def test_address_leaves_the_load_balancer_unless_a_kubeadm_machine_returns_to_it(
    migration, memory, node, predecessor, leaves_load_balancer
):
    cluster = migration.settings()
    if predecessor:
        cluster["kubeadm"]["nodes"][0]["address"] = memory[node].address
    else:
        (entry,) = (entry for entry in cluster["nodes"] if entry["name"] == node)
        spare = entry | {"name": "spare", "address": "192.0.2.99"}
        del entry["replaces"]
        cluster["nodes"].append(spare)
    topology = load(cluster)
    advice = reset._describe_going_back(topology.migration, topology.node(node))
    assert (f"take {memory[node].address} out of your load balancer" in advice) is leaves_load_balancer


def test_snapshot_asks_no_kubeadm_machine(run, migration, memory):
    write_stack(migration.settings())
    memory["cp1"].stop_etcd()
    code, _, err = run("etcd", "snapshot")
    assert code == 1 and "cp1" in err and "old1" not in err
