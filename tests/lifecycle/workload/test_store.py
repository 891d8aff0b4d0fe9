"""The records of the workload check are in one ConfigMap, which outlasts the Nodes and has several writers."""

import asyncio
import json
from dataclasses import replace

import pytest

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.workload import store
from talos_stacks.lifecycle.workload.baseline import Baseline
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from tests.lifecycle.node.outages import raise_alarm, refusal, run
from tests.lifecycle.workload.workloads import REBOOT, add_shop, damage, join_again, new_gate
from tests.memory_cluster.errors import HttpError

FORMER = "talos-stacks.dev/workloads"
SHOP = Baseline(Reference("Deployment", "default", "shop", "apps"), 2)


def record_of(name, *baselines):
    return RecoveryRecord(name, name, None, frozenset(), baselines or (SHOP,))


def move_to_annotation(memory, name, holder, key=FORMER):
    """Store a record as release 0.12 did."""
    fields = json.loads(memory.kubernetes.workload_records.pop(name))
    del fields["deletesNode"]
    memory.kubernetes.annotations(holder)[key] = json.dumps(fields)


def annotated(memory):
    return [name for name in memory.kubernetes.nodes if FORMER in str(memory.kubernetes.annotations(name))]


async def test_deleting_the_damaged_node_does_not_let_the_next_one_go(memory):
    add_shop(memory)
    await damage(memory)
    del memory.kubernetes.nodes["w1"]
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    memory.kubernetes.register(memory["w1"])
    assert [await new_gate(memory).must_wait(memory[name].ref, REBOOT) for name in ("w1", "w2")] == [False, True]


async def test_annotation_of_an_earlier_release_is_moved_once(memory):
    add_shop(memory)
    await damage(memory)
    move_to_annotation(memory, "w1", "w1")
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    assert (annotated(memory), list(memory.kubernetes.workload_records)) == ([], ["w1"])
    changes = list(memory.changes)
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    assert memory.changes == changes


async def test_annotation_for_a_removed_node_is_moved_too(memory):
    add_shop(memory)
    await refusal(memory, "removal", "w1", retiring=("w1",))
    move_to_annotation(memory, "w1", "cp1", f"{FORMER}-60c5590f")
    assert "Deployment default/shop" in await refusal(memory, "removal", "w1", retiring=("w1",))
    assert (annotated(memory), list(memory.kubernetes.workload_records)) == ([], ["w1"])


@pytest.mark.parametrize("has_alarm", [False, True])
async def test_annotation_that_cannot_be_moved_stays_and_counts(memory, has_alarm):
    add_shop(memory)
    await damage(memory)
    move_to_annotation(memory, "w1", "w1")
    if has_alarm:
        raise_alarm(memory)
    else:
        memory.fail("patch configmaps/*", HttpError(403))
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    assert annotated(memory) == ["w1"]


async def test_writers_that_all_create_the_config_map_lose_no_record(memory):
    async with any_api(memory.control_planes, memory.credentials) as api:
        other = {"metadata": {"name": store.NAME, "namespace": "kube-system"}, "data": {"w2": record_of("w2").text}}
        memory.before("create configmaps/*", lambda: memory.kubernetes.add("configmaps", other))
        await store.write(api, record_of("w1"))
        assert sorted(await store.read(api)) == ["w1", "w2"]


async def test_updates_of_one_record_at_the_same_time_all_count(memory):
    baselines = [replace(SHOP, controller=replace(SHOP.controller, name=f"shop-{number}")) for number in range(5)]
    async with any_api(memory.control_planes, memory.credentials) as api:
        await store.write(api, record_of("w1"))
        await asyncio.gather(*(store.update(api, "w1", record_of("w1", item).including) for item in baselines))
        assert set((await store.read(api))["w1"].baselines) == {SHOP, *baselines}


async def test_record_that_another_process_has_replaced_is_not_removed(memory):
    add_shop(memory)
    await damage(memory)
    gate = new_gate(memory)
    assert await gate.must_wait(memory["w2"].ref, REBOOT)
    memory.workloads.broken.clear()
    memory.workloads.add("agent", "DaemonSet")
    await new_gate(memory).record(memory["w1"].ref, REBOOT)
    memory.clock.advance(2)
    assert not await gate.must_wait(memory["w2"].ref, REBOOT)
    assert "agent" in memory.kubernetes.workload_records["w1"]


async def test_records_of_a_batch_of_200_full_nodes_fit_into_the_config_map(memory):
    references = (Reference("Deployment", f"team-{number}", f"service-{number}", "apps") for number in range(110))
    record = record_of("w1", *map(Baseline, references))
    async with any_api(memory.control_planes, memory.credentials) as api:
        await store.write(api, record)
        assert await store.read(api) == {"w1": record}
    assert 200 * len(memory.kubernetes.workload_records["w1"]) < 2**20


async def test_record_from_a_restored_snapshot_goes_once_its_workloads_are_seen(memory):
    """The snapshot is from the middle of the change of a node that has since left the stack."""
    add_shop(memory)
    agent = Baseline(Reference("DaemonSet", "default", "agent", "apps"))
    memory.workloads.add("agent", "DaemonSet")
    machine = replace(memory["w1"].ref, name="gone", address="192.0.2.99")
    memory.kubernetes.workload_records["gone"] = replace(record_of("gone", SHOP, agent), machine=machine).text
    await new_gate(memory).finish(None, memory.machines)
    assert memory.kubernetes.workload_records == {}


@pytest.mark.parametrize("has_node", [True, False])
async def test_retirement_of_a_dead_node_gives_its_record_up(memory, has_node):
    add_shop(memory)
    await damage(memory)
    memory["w1"].power_off()
    if not has_node:
        del memory.kubernetes.nodes["w1"]
    await run(memory, "removal", "w1", retiring=("w1",))
    assert memory.kubernetes.workload_records == {}


async def test_successor_of_a_dead_node_has_to_bring_its_workloads_back(memory):
    add_shop(memory)
    await damage(memory)
    memory["w1"].power_off()
    await run(memory, "removal", "w1")
    join_again(memory, "w1")
    with pytest.raises(NotReady, match="Deployment default/shop"):
        await new_gate(memory).finish(["w1"])


async def test_pods_count_on_a_node_whose_removal_has_stopped_in_its_drain(memory):
    shop = add_shop(memory)
    memory.kubernetes.protected = {pod["metadata"]["name"] for pod in memory.workloads.pods_of(shop)}
    assert "drain timed out" in await refusal(memory, "removal", "w1", retiring=("w1",))
    await new_gate(memory).finish(None, memory.machines)
    assert memory.kubernetes.workload_records == {}
