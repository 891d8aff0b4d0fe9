"""The workloads of a node that is erased have to come back elsewhere, or on its successor."""

import asyncio
import contextlib

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.kubeadm_removal.run import remove_kubeadm_machine
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from tests.lifecycle.node.outages import outage_of, raise_alarm, refusal, run
from tests.lifecycle.workload.workloads import REBOOT, add_shop, damage, join_again, new_gate
from tests.memory_cluster.errors import HttpError

RETIRING = {"retiring": ("w1", "w2")}


def records(memory):
    return list(memory.kubernetes.workload_records)


async def test_retirement_stops_after_the_first_node_and_so_does_its_repetition(memory):
    shop = add_shop(memory)
    assert "w1 was removed, but the workload has not recovered" in await refusal(memory, "removal", "w1", **RETIRING)
    message = await refusal(memory, "removal", "w1", **RETIRING)
    assert all(part in message for part in ("Deployment default/shop", "scale the workload down"))
    assert "w2 was not changed" in await refusal(memory, "removal", "w2", **RETIRING)
    assert memory.workloads.ready_on(shop) == ["w2"]

    memory.workloads.update(shop, replicas=1)
    await run(memory, "removal", "w1", **RETIRING)
    assert records(memory) == []


async def test_retirement_needs_no_daemon_pod_and_no_pod_that_was_tied_to_the_node(memory):
    workloads = memory.workloads
    workloads.add("agent", "DaemonSet")
    workloads.add("database", "StatefulSet", 1, volumes=[workloads.add_local_volume("w1")])
    workloads.add("osd", replicas=1, nodeSelector={"kubernetes.io/hostname": "w1"})
    shop = workloads.add("shop", one_per_node=False)
    await run(memory, "removal", "w1", **RETIRING)
    assert workloads.ready_on(shop) == ["w2", "w2"]
    assert records(memory) == []


@pytest.mark.parametrize("replicas", [1, 2])
async def test_retirement_stops_before_the_last_pod_until_another_node_takes_it(memory, replicas):
    memory.workloads.label("w1", pool="web")
    shop = memory.workloads.add("shop", replicas=replicas, one_per_node=False, nodeSelector={"pool": "web"})
    for _ in range(2):
        assert "make room on another node" in await refusal(memory, "removal", "w1", **RETIRING)
        assert memory.workloads.ready_on(shop) == ["w1"] * replicas
    memory.workloads.label("w2", pool="web")
    await run(memory, "removal", "w1", drain_timeout=10, **RETIRING)
    assert (memory.workloads.ready_on(shop), records(memory)) == (["w2"] * replicas, [])


@pytest.mark.parametrize("has_failed", [False, True])
async def test_repair_of_a_failed_workload_does_not_wait_for_room_for_another(memory, has_failed):
    memory.workloads.add("agent", "DaemonSet")
    memory.kubernetes.cordon("w2")
    memory.workloads.add("shop", one_per_node=False)
    gate = new_gate(memory)
    if has_failed:
        await gate.record(memory["w1"].ref, REBOOT)
        memory.workloads.crashes = lambda pod, _: pod["spec"]["nodeName"] == "w1" and "agent" in pod["metadata"]["name"]
        await gate.abandon(memory["w1"].ref)
    (result,) = await asyncio.gather(run(memory, "removal", "w1", drain_timeout=10), return_exceptions=True)
    assert ("the drain has stopped" in str(result), "Reset w1" in memory.changes) == (not has_failed, has_failed)


async def test_pod_of_a_removed_node_does_not_count(memory):
    add_shop(memory)
    memory.workloads.is_manager_running = False
    assert "on w1 is reported as ready, but its Node is gone" in await refusal(
        memory, "removal", "w1", drain_timeout=0, **RETIRING
    )


async def test_dead_node_retires_without_a_wait(memory):
    add_shop(memory)
    await damage(memory)
    memory["w1"].power_off()
    await run(memory, "removal", "w1", **RETIRING)
    assert "w1" not in memory.kubernetes.nodes


async def test_retirement_of_the_damaged_node_is_a_repair(memory):
    shop = add_shop(memory, one_per_node=False)
    await damage(memory)
    await run(memory, "removal", "w1", **RETIRING)
    assert memory.workloads.ready_on(shop) == ["w2", "w2"]


async def test_replacement_of_the_damaged_node_keeps_what_it_lacks(memory):
    add_shop(memory)
    await damage(memory)
    await run(memory, "removal", "w1")
    join_again(memory, "w1")
    assert "Deployment default/shop" in await refusal(memory, "removal", "w2")


async def test_retirement_needs_no_pod_of_an_operator_that_runs_one_on_each_node(memory):
    del memory.workloads.add("store", "StorageCluster")["spec"]["replicas"]
    memory.workloads.is_manager_running = False
    await run(memory, "removal", "w1", **RETIRING)
    assert records(memory) == []


async def test_next_replacement_waits_for_the_daemon_sets_on_the_successor(memory):
    memory.workloads.add("agent", "DaemonSet")
    await run(memory, "removal", "w1")
    memory.workloads.broken["w1"] = "no network"
    join_again(memory, "w1")
    assert "DaemonSet default/agent to have a ready pod on w1" in await refusal(memory, "removal", "w2")
    memory.workloads.broken.clear()
    await run(memory, "removal", "w2")
    assert len(records(memory)) == 1


async def test_replacements_of_one_batch_do_not_wait_for_each_other(memory):
    memory.workloads.add("shop")
    gate = new_gate(memory)
    for name in ("w1", "w2"):
        await run(memory, "removal", name)
    for name in ("w1", "w2"):
        join_again(memory, name)
        gate.expect(memory[name].ref)
    memory.workloads.broken["w2"] = "no network"
    with pytest.raises(NotReady, match="Deployment default/shop"):
        await gate.finish(gate.changed)
    memory.workloads.broken.clear()
    await gate.finish(gate.changed)
    assert records(memory) == []


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
async def test_second_reset_waits_for_pods_that_have_found_no_other_node(memory, kind):
    memory.workloads.add("shop", kind)
    await run(memory, "removal", "w1")
    (result,) = await asyncio.gather(run(memory, "reset", "w2"), return_exceptions=True)
    assert ("w2 was not changed" in str(result)) is (kind == "Deployment")
    assert ("w2" in memory.kubernetes.nodes) is (kind == "Deployment")


async def test_record_of_a_node_that_was_reset_goes_when_the_node_leaves_the_stack(memory):
    memory.workloads.add("agent", "DaemonSet")
    await run(memory, "removal", "w1")
    await new_gate(memory).finish((), memory.machines)
    assert len(records(memory)) == 1
    await new_gate(memory).finish((), memory.machines.keys() - {"w1"})
    assert records(memory) == []


@pytest.mark.parametrize(("operation", "name"), [("wipe", "w1"), ("rejoin", "cp1")])
@pytest.mark.parametrize("has_local_data", [True, False])
async def test_erased_node_needs_its_pods_back_unless_their_data_was_on_it(memory, operation, name, has_local_data):
    workloads = memory.workloads
    workloads.uses_control_planes = True
    volumes = [workloads.add_local_volume(name)] if has_local_data else []
    workloads.add("database", "StatefulSet", 1, volumes=volumes, nodeSelector={"kubernetes.io/hostname": name})
    memory.after(f"cordon {name}", lambda: workloads.broken.update({name: "no data"}))
    if has_local_data:
        await run(memory, operation, name)
        assert records(memory) == []
    else:
        assert "StatefulSet default/database" in await refusal(memory, operation, name)


async def test_wipe_waits_for_a_damaged_node_but_the_repair_of_etcd_does_not(memory):
    add_shop(memory)
    await damage(memory)
    assert "w2 was not changed" in await refusal(memory, "wipe", "w2")
    await run(memory, "rejoin", "cp1")
    assert "Reset cp1" in memory.changes


async def test_control_plane_is_erased_during_an_etcd_alarm(memory):
    memory.workloads.uses_control_planes = True
    memory.workloads.add("shop", replicas=5)
    raise_alarm(memory)
    await run(memory, "rejoin", "cp1")
    assert "Reset cp1" in memory.changes


@pytest.mark.parametrize("works", [True, False])
async def test_successor_of_a_kubeadm_node_needs_its_daemon_sets(memory, works):
    old = memory.add("old1", "worker", has_talos=False)
    memory.workloads.add("agent", "DaemonSet")
    if not works:  # Any earlier, and the pod network check would keep the old machine.
        memory.after("cordon old1", lambda: memory.workloads.broken.update(w1="no network"))
    memory.after("cordon old1", lambda: memory.clock.later(1, old.power_off))
    removal = memory.task(KubeadmRemoval, "old1", successor=memory["w1"].ref, timeout=60)
    if works:
        await remove_kubeadm_machine(removal, memory.credentials, memory.report)
        assert records(memory) == []
    else:
        with pytest.raises(OperationError, match="DaemonSet default/agent to have a ready pod on w1"):
            await remove_kubeadm_machine(removal, memory.credentials, memory.report)


async def test_replacement_with_the_same_name_needs_the_pod_that_is_tied_to_that_name(memory):
    memory.workloads.add("gateway", replicas=1, nodeSelector={"kubernetes.io/hostname": "w1"})
    await run(memory, "removal", "w1")
    memory.workloads.broken["w1"] = "no network"
    join_again(memory, "w1")
    assert "Deployment default/gateway" in await refusal(memory, "removal", "w2")


async def test_successor_with_another_name_needs_no_pod_that_is_tied_to_the_old_name(memory):
    old = memory.add("old1", "worker", has_talos=False)
    memory.workloads.add("gateway", replicas=1, nodeSelector={"kubernetes.io/hostname": "old1"})
    memory.after("cordon old1", lambda: memory.clock.later(1, old.power_off))
    removal = memory.task(KubeadmRemoval, "old1", successor=memory["w1"].ref)
    await remove_kubeadm_machine(removal, memory.credentials, memory.report)
    assert records(memory) == [] and "old1" not in memory.kubernetes.nodes


async def test_end_of_an_update_waits_for_the_workloads_of_a_retired_node(memory):
    add_shop(memory)
    await refusal(memory, "removal", "w1", **RETIRING)
    with pytest.raises(NotReady, match="scale the workload down"):
        await new_gate(memory).finish(members=memory.machines.keys() - {"w1"})


@pytest.mark.parametrize("is_alarm", [True, False])
async def test_only_an_alarm_excuses_a_record_that_cannot_be_handed_over(memory, is_alarm):
    add_shop(memory)
    await damage(memory)
    if is_alarm:
        raise_alarm(memory)
    else:
        memory.fail("patch configmaps/*", HttpError(403))
    async with outage_of(memory, "w1") as outage:
        with contextlib.nullcontext() if is_alarm else pytest.raises(KubernetesError):
            await outage.node.hand_over_workloads(None)
    assert records(memory) == ["w1"]
