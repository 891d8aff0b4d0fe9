"""A machine that does not respond is removed without a reset, but only once it is certain to be dead."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.errors import EndpointError, ProxiedError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node_removal.run import dead_after
from tests.lifecycle.node_removal.in_memory import assert_rejected, remove
from tests.memory_cluster.errors import HttpError, RpcError
from tests.memory_cluster.storage import add_replica

UNVERIFIED = ProxiedError("w1", Code.UNAUTHENTICATED, "certificate signed by unknown authority")


@pytest.mark.parametrize(("name", "steps"), [("w1", []), ("cp1", ["EtcdRemoveMemberByID cp2"])])
async def test_dead_machine_is_waited_for_once_and_then_removed(memory, name, steps):
    memory[name].power_off()
    await remove(memory, name, timeout=20)
    assert memory.changes == [*steps, f"delete nodes/{name}"]
    assert dead_after(20) <= memory.clock.now < 2 * dead_after(20)


async def test_machine_that_responds_again_in_time_is_reset(memory):
    memory["w1"].power_off()
    memory.clock.later(0.5, memory["w1"].boot)
    await remove(memory, "w1")
    assert memory.changes == ["cordon w1", "evict app-w1", "Reset w1", "delete nodes/w1"]


async def test_machine_that_was_taken_for_dead_is_waited_for_again_after_its_reset(memory):
    memory["w1"].power_off()
    memory["w1"].boot_seconds = 1.5
    memory.kubernetes.pods.clear()
    memory.after("delete nodes/w1", memory["w1"].boot)
    memory.after("Reset", lambda: memory.kubernetes.set_ready("w1", False))
    await remove(memory, "w1")
    assert "Reset w1" in memory.changes
    assert memory["w1"].is_on


@pytest.mark.parametrize("name", ["w1", "cp1"])
async def test_machine_with_a_ready_node_is_not_dead(memory, name):
    memory[name].is_reachable = False
    await assert_rejected(memory, name, name, timeout=2)


@pytest.mark.parametrize("error", [EndpointError("w1", "the cause"), RpcError(Code.UNAUTHENTICATED, "the cause")])
async def test_failed_endpoint_or_rejected_certificate_is_no_sign_of_death(memory, error):
    memory.kubernetes.set_ready("w1", "Unknown")
    memory.fail("MachineStatuses w1", error)
    await assert_rejected(memory, "w1", "the cause")


async def test_machine_that_an_endpoint_cannot_verify_counts_as_reset_only_after_a_reset(memory):
    memory.fail("MachineStatuses w1", UNVERIFIED)
    await assert_rejected(memory, "w1", "w1")
    memory.clear_hooks()
    memory["w1"].stop_seconds = 100
    memory.after("Reset", lambda: memory.fail("MachineStatuses w1", UNVERIFIED))
    await remove(memory, "w1")
    assert memory.changes[-2:] == ["Reset w1", "delete nodes/w1"]


async def test_machine_that_an_endpoint_cannot_reach_does_not_count_as_reset(memory):
    memory["w1"].stop_seconds = 100
    memory.after("Reset", lambda: memory.fail("MachineStatuses w1", ProxiedError("w1", Code.UNAVAILABLE, "no route")))
    with pytest.raises(OperationError):
        await remove(memory, "w1", timeout=1)
    assert memory.changes[-1] == "Reset w1"


async def test_machine_that_runs_another_system_keeps_its_node(memory):
    memory.add("old", "worker", has_talos=False)
    await remove(memory, "old")
    assert memory.changes == []


async def test_talos_machine_leaves_etcd_although_its_node_still_names_another_system(memory):
    memory.kubernetes.nodes["cp1"]["status"]["nodeInfo"]["osImage"] = "Ubuntu 24.04"
    await remove(memory, "cp1")
    assert [request.graceful for request in memory.requests("Reset")] == [True]


async def test_member_with_the_name_of_another_node_is_not_removed(memory):
    memory["cp1"].enter_maintenance()
    memory.etcd.members[0].name = "cp3"
    await assert_rejected(memory, "cp1", "cp3")


async def test_member_of_an_erased_machine_stays_while_the_state_of_another_is_unknown(memory):
    memory["cp1"].enter_maintenance()
    memory["cp3"].services["etcd"] = ("Running", False, "")
    await assert_rejected(memory, "cp1", "cp3")


async def test_dead_machine_with_the_last_replica_of_a_volume_stays(memory):
    add_replica(memory, "w1")
    memory["w1"].power_off()
    await assert_rejected(memory, "w1", "Longhorn")


async def test_replicas_do_not_hold_back_a_machine_that_is_erased_already(memory):
    memory.after("Reset", lambda: add_replica(memory, "w1"))
    await remove(memory, "w1", reboot=False)
    assert memory.changes[-1] == "delete nodes/w1"


async def test_alarm_that_keeps_nodes_ready_lets_only_a_control_plane_count_as_dead(memory):
    memory.etcd.alarms.append((memory["cp3"].member.id, "CORRUPT"))
    memory["w1"].is_on = memory["cp3"].is_on = False
    await assert_rejected(memory, "w1", "w1")
    assert not memory.requests("delete")
    await remove(memory, "cp3")
    assert memory.changes == ["EtcdRemoveMemberByID cp1", "EtcdAlarmDisarm cp1", "delete nodes/cp3"]


async def test_removal_of_a_worker_clears_no_alarm(memory):
    memory.etcd.alarms.append((0xDEAD, "CORRUPT"))
    memory["w1"].enter_maintenance()
    await assert_rejected(memory, "w1", "corrupt")


async def test_rejected_deletion_of_the_node_is_not_repeated(memory):
    memory.etcd.remove(memory["cp1"].member.id)
    memory["cp1"].enter_maintenance()
    memory.fail("delete", HttpError(403, "forbidden"), times=1)
    await assert_rejected(memory, "cp1", "forbidden")
