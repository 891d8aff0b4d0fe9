"""A kubeadm machine returns to service after a removal that did not finish."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.openstack import Cloud
from talos_stacks.clients.talos import https
from talos_stacks.core.progress import EventKind
from talos_stacks.lifecycle.kubeadm_removal.machine import REMOVAL, has_unfinished_removal
from talos_stacks.lifecycle.kubeadm_removal.revert import RemovalRevert
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from talos_stacks.topology import load
from tests.lifecycle.kubeadm_removal.fake_openstack import POOL, cloud, empty_pool, pool_addresses, server_resources
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.lifecycle.node.outages import stall_kubernetes

SETTINGS = {"name": "old", "weight": 0, "backup": True, "monitor_port": 8080}


@pytest.fixture
def migration(empty_memory):
    return Migration(empty_memory)


@pytest.fixture
def memory(migration):
    return migration.memory


@pytest.fixture
def things(memory):
    things = server_resources("server", "port", memory["old1"].address)
    things["server-member"]["settings"] = SETTINGS | {"subnet_id": None, "operating_status": "ONLINE"}
    return things


def members(things):
    return [thing["settings"] for thing in things.values() if thing["kind"] == "member"]


async def revert(migration, name, config="", *, is_resumable=False, settings=None, **fields):
    """Return the problems that remain."""
    topology, memory = load(settings or migration.settings()), migration.memory
    old = [node.model_copy(update=fields) for node in topology.kubeadm.nodes if node.name == name]
    undo = RemovalRevert(topology, memory.credentials, memory.report, Cloud.of(config) if config else None)
    problems = await (undo.run([], old) if is_resumable else undo.run(old))
    assert all(problem in "".join(memory.warnings) for problem in problems)
    return "\n".join(problems)


@pytest.mark.parametrize("is_resumable", [False, True])
@pytest.mark.parametrize("name", ["old1", "old-worker"])
async def test_machine_that_was_not_powered_off_is_uncordoned(migration, memory, name, is_resumable):
    await migration.abandon(name)
    assert await revert(migration, name, is_resumable=is_resumable) == ""
    assert not memory.kubernetes.cordoned and not memory.kubernetes.annotations(name)
    warnings = "".join(memory.warnings)
    assert ("your load balancer" in warnings) == (name == "old1") and "power it on" in warnings


async def test_interrupted_drain_is_undone(migration, memory):
    removal = asyncio.create_task(migration.remove("old-worker"))
    memory.after("cordon old-worker", removal.cancel)
    await asyncio.wait([removal])
    assert memory.kubernetes.cordoned
    await revert(migration, "old-worker")
    assert not memory.kubernetes.cordoned and not memory.warnings


@pytest.mark.parametrize("is_earlier", [True, False])
async def test_cordon_of_the_user_stays(migration, memory, is_earlier):
    if is_earlier:
        memory.kubernetes.cordon("old1")
        del memory.kubernetes.nodes["old1"]["metadata"]["managedFields"]
    await migration.abandon("old1")
    if not is_earlier:
        memory.kubernetes.uncordon("old1")
        memory.kubernetes.cordon("old1")
    await revert(migration, "old1")
    assert "old1" in memory.kubernetes.cordoned and not memory.kubernetes.annotations("old1")


async def test_untouched_machine_gets_no_change_and_no_warning(migration, memory):
    await revert(migration, "old1")
    assert memory.changes == memory.warnings == []


@pytest.mark.parametrize("name", ["old1", "old-worker"])
async def test_stopped_machine_is_named_until_it_runs(migration, memory, name):
    await migration.abandon(name)
    migration.power_off(name)
    memory.kubernetes.set_ready("old-worker", "Unknown")
    assert await revert(migration, name, is_resumable=True) == "" and name in memory.kubernetes.cordoned
    assert "power it on" in await revert(migration, name) and not memory.kubernetes.cordoned
    assert "`openstack server start abc`" in await revert(migration, name, server="abc")


async def test_removed_machine_must_join_again(migration):
    await migration.remove("old1")
    assert "old1 has no Node" in await revert(migration, "old1")
    assert await revert(migration, "old1", is_resumable=True) == ""


async def test_pool_member_returns_with_its_settings_after_two_attempts(migration, memory, things):
    async with cloud({}, None, things, pool=POOL) as (config, _):
        await migration.abandon("old1", config)
        await migration.abandon("old1", config)
        assert members(things) == []
        marker = dict(memory.kubernetes.annotations("old1"))
        assert await revert(migration, "old1", config) == ""
        memory.kubernetes.annotations("old1").update(marker)  # as if the revert had been interrupted
        assert await revert(migration, "old1", config) == ""
    assert members(things) == [SETTINGS | {"address": memory["old1"].address, "protocol_port": 6443}]


async def test_pool_member_that_cannot_be_added_is_named_and_remembered(migration, memory, things):
    async with cloud({}, None, things, pool=POOL) as (config, _):
        await migration.abandon("old1", config)
    assert "still out of the load balancer's pool" in await revert(migration, "old1")
    async with cloud({}, None, things, lambda sent: 403 if b"weight" in sent.body else None, pool=POOL) as (config, _):
        assert "failed to add the pool member" in await revert(migration, "old1", config)
    assert not memory.kubernetes.cordoned and REMOVAL in memory.kubernetes.annotations("old1")


async def test_machine_that_has_left_etcd_stays_out_of_the_pool(empty_memory):
    migration = Migration(empty_memory, kubeadm=1)
    things = server_resources("server", "port", empty_memory["old1"].address)
    async with cloud({}, None, things, pool=POOL) as (config, _):
        await migration.abandon("old1", config, successor="cp1")
        assert await revert(migration, "old1", config, is_resumable=True) == ""
        assert "has left etcd" in await revert(migration, "old1", config)
    assert members(things) == []


async def test_unknown_membership_is_not_taken_for_a_removal(migration, monkeypatch):
    await migration.abandon("old1")
    monkeypatch.setattr("talos_stacks.lifecycle.health.etcd.views", AsyncMock(return_value=[]))
    assert "the etcd member list" in await revert(migration, "old1")


@pytest.mark.parametrize(
    "marker",
    [
        "",
        "[]",
        '{"members": [1]}',
        '{"members": [{}]}',
        '{"members": [{"protocol_port": 1e999}]}',
        pytest.param("[" * 200_000, id="nested"),
    ],
)
async def test_invalid_marker_is_removed(migration, memory, marker):
    memory.kubernetes.annotations("old1")[REMOVAL] = marker
    assert await revert(migration, "old1") == "" and not memory.kubernetes.annotations("old1")


async def test_unreachable_cluster_is_a_problem(migration, memory):
    for machine in memory.machines.values():
        machine.is_reachable = False
    assert "may still be cordoned" in await revert(migration, "old1")


@pytest.mark.parametrize(
    ("name", "certificate", "is_named"), [("old1", None, True), ("old1", b"old", False), ("old-worker", None, False)]
)
async def test_stopped_keepalived_is_named(migration, monkeypatch, name, certificate, is_named):
    monkeypatch.setattr(https, "certificate", AsyncMock(return_value=certificate))
    settings = migration.settings()
    settings["network"]["vip"] = "192.0.2.250"
    assert ("start keepalived" in await revert(migration, name, settings=settings)) == is_named


@pytest.mark.parametrize("is_ours", [True, False])
async def test_only_a_cordon_that_was_lifted_is_announced(migration, memory, is_ours):
    memory.kubernetes.cordon("old-worker", *[CORDON] * is_ours)
    memory.kubernetes.annotations("old-worker")[CORDON] = "true"
    await revert(migration, "old-worker")
    assert bool(memory.reported(EventKind.NOTICE)) == is_ours


async def test_ready_worker_with_filtered_ports_is_running(migration, memory):
    memory.kubernetes.cordon("old-worker", CORDON)
    memory["old-worker"].is_reachable = False
    assert await revert(migration, "old-worker") == ""
    assert memory.changes == ["uncordon old-worker"]


async def test_talos_node_at_the_same_address_is_not_taken_for_the_machine(migration, memory):
    memory["old-worker"].has_talos = True
    memory.kubernetes.register(memory["old-worker"])
    memory.kubernetes.cordon("old-worker", CORDON)
    assert "old-worker" in await revert(migration, "old-worker")
    assert memory.changes == []
    assert not has_unfinished_removal(Node.of(memory.kubernetes.nodes["old-worker"]))


@pytest.mark.parametrize(("field", "value"), [("name", "etcd1"), ("address", "198.51.100.1")])
async def test_member_is_found_by_address_or_name_with_only_a_talosconfig(migration, memory, field, value):
    memory.credentials = replace(memory.credentials, kubeadm=None)
    setattr(memory["old1"].member, field, value)
    memory.kubernetes.cordon("old1", CORDON)
    assert await revert(migration, "old1") == ""
    assert memory.changes == ["uncordon old1"]


async def test_marker_does_not_put_a_worker_into_the_pool(migration, memory):
    migration.mark("old-worker")
    async with cloud({}, None, empty_pool(), pool=POOL) as (config, requests):
        await revert(migration, "old-worker", config)
    assert requests == []
    assert memory["old-worker"].address in "".join(memory.warnings)


async def test_pool_is_not_queried_if_the_stack_has_none(migration, memory):
    migration.mark("old1")
    async with cloud({}, None, empty_pool()) as (config, requests):
        await migration.abandon("old1", config, successor="cp1")
        assert "old1" in await revert(migration, "old1", config)
    assert requests == [] and REMOVAL in memory.kubernetes.annotations("old1")


async def test_pool_member_that_is_still_being_deleted_is_added_afterward(migration, memory, things):
    migration.mark("old1")
    things["server-member"]["pending_lists"] = 1
    async with cloud({}, None, things, pool=POOL) as (config, requests):
        assert await revert(migration, "old1", config) == ""
    assert [sent.method for sent in requests[1:]] == ["GET", "GET", "POST", "GET"]
    assert pool_addresses(things) == [memory["old1"].address]


async def test_vip_on_a_talos_node_is_a_problem(migration, monkeypatch):
    monkeypatch.setattr(https, "certificate", AsyncMock(side_effect=lambda address, _: address.encode()))
    settings = migration.settings()
    settings["network"]["vip"] = "192.0.2.250"
    assert "192.0.2.250" in await revert(migration, "old1", settings=settings)


async def test_stale_member_of_another_machine_is_ignored(migration, memory):
    memory.etcd.add("stale", memory["cp1"].address)
    memory.kubernetes.cordon("old1", CORDON)
    assert await revert(migration, "old1") == ""


async def test_only_the_record_of_the_successor_that_was_reset_is_removed(migration, memory):
    for name, successor in (("old1", "cp1"), ("old-worker", "w1")):
        record = RecoveryRecord(name, name, memory[successor].ref, frozenset(), (), deletes_node=True)
        memory.kubernetes.workload_records[name] = record.text
    await RemovalRevert(load(migration.settings()), memory.credentials, memory.report).forget_workloads("w1")
    assert (list(memory.kubernetes.workload_records), memory.warnings) == (["old1"], [])


async def test_machine_is_uncordoned_after_a_brief_outage_of_kubernetes(migration, memory):
    memory.kubernetes.cordon("old-worker", CORDON)
    stall_kubernetes(memory)
    assert await revert(migration, "old-worker") == ""
    assert memory.changes == ["uncordon old-worker"]
