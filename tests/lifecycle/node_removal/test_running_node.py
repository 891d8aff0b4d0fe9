"""The removal of a node that responds: what must hold first, and the order of the steps."""

import asyncio
from dataclasses import replace

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.etcd_member import quorum_lock
from talos_stacks.lifecycle.node_removal.run import is_up, remove_old_name
from tests.clients.kubernetes.server import node
from tests.lifecycle.node_removal.in_memory import assert_rejected, membership, remove
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.storage import CEPH_CHECKS, Ceph

WORKER_STEPS = ["cordon w1", "evict app-w1", "Reset w1", "delete nodes/w1"]


@pytest.mark.parametrize("reboot", [False, True])
@pytest.mark.parametrize(
    ("name", "steps"),
    [("w1", WORKER_STEPS), ("cp1", ["cordon cp1", "EtcdForfeitLeadership cp1", "Reset cp1", "delete nodes/cp1"])],
)
async def test_node_is_drained_and_reset_as_the_stack_says_before_it_is_deleted(memory, name, steps, reboot):
    await remove(memory, name, reboot=reboot)
    (reset,) = memory.requests("Reset")
    assert memory.changes == steps
    assert (reset.graceful, reset.reboot) == (name == "cp1", reboot)
    assert [partition.label for partition in reset.system_partitions_to_wipe] == ["STATE", "EPHEMERAL"]


async def test_nodes_are_removed_one_at_a_time(memory, monkeypatch):
    # A lock that a task has waited for stays bound to that event loop.
    monkeypatch.setattr("talos_stacks.lifecycle.node_removal.run._one_at_a_time", asyncio.Lock())
    await asyncio.gather(remove(memory, "w1"), remove(memory, "w2"))
    assert len({change[-2:] for change in memory.changes[: len(WORKER_STEPS)]}) == 1


async def test_member_stays_until_the_others_are_up(memory):
    memory["cp3"].stop_etcd()
    await assert_rejected(memory, "cp1", "cp3")
    memory.clock.later(0.2, memory["cp3"].boot)
    await remove(memory, "cp1")
    assert memory.etcd.names == ["cp2", "cp3"]


async def test_member_stays_while_another_control_plane_is_no_member(memory):
    memory.etcd.remove(memory["cp3"].member.id)
    await assert_rejected(memory, "cp1", "cp3")


async def test_last_member_is_rejected_at_once(empty_memory):
    await assert_rejected(empty_memory.populate(1, 0), "cp1", "talos-stacks destroy")
    assert empty_memory.clock.now == 0


async def test_control_plane_is_not_reset_while_its_membership_is_unknown(memory):
    memory.fail("EtcdMemberList", RpcError(Code.INTERNAL))
    await assert_rejected(memory, "cp1", "talos-stacks etcd status")
    await remove(memory, "w1")
    assert memory.changes == WORKER_STEPS


async def test_member_stays_while_another_control_plane_is_about_to_go_down(memory):
    async with quorum_lock(memory["cp2"].ref, memory.credentials, memory.wait_options()):
        with pytest.raises(OperationError, match="lock"):
            await remove(memory, "cp1")
    assert memory.changes == ["cordon cp1", "uncordon cp1"]


async def test_unhealthy_member_is_removed_by_another_before_its_reset(memory):
    memory["cp1"].stop_etcd()
    await remove(memory, "cp1")
    assert memory.changes == ["cordon cp1", "EtcdRemoveMemberByID cp2", "Reset cp1", "delete nodes/cp1"]
    assert not memory.requests("Reset")[0].graceful


async def test_corrupt_member_loses_its_alarm_so_that_its_node_can_be_drained(memory):
    memory.etcd.alarms.append((memory["cp1"].member.id, "CORRUPT"))
    await remove(memory, "cp1")
    assert memory.changes[1:-1] == ["EtcdRemoveMemberByID cp2", "EtcdAlarmDisarm cp2", "cordon cp1", "Reset cp1"]


async def test_other_machine_at_the_address_keeps_its_cordon(memory):
    memory["w1"].cluster_name = "another"
    memory.kubernetes.cordon("w1", CORDON)
    await assert_rejected(memory, "w1", "another")


@pytest.mark.parametrize("name", ["cp1", "w1"])
async def test_state_without_identities_expects_the_name_and_the_role(memory, name):
    memory.credentials = replace(memory.credentials, roster=Roster())
    memory[name].hostname = "db7"
    await assert_rejected(memory, name, "db7")
    memory[name].hostname = name
    await remove(memory, name)
    assert f"Reset {name}" in memory.changes


async def test_identity_that_was_stored_with_the_node_is_accepted(memory):
    memory["w1"].hostname = "db7"
    await remove(memory, "w1", roster=Roster({"w1": (MachineIdentity(hostname="db7", role="worker"),)}))
    assert memory.changes == WORKER_STEPS


async def test_retirement_fails_if_the_workload_does_not_recover(memory):
    memory.after("Reset", Ceph(memory).degrade)
    with pytest.raises(OperationError, match="ceph"):
        await remove(memory, "w1", health_checks=CEPH_CHECKS, retiring=("w1",))
    assert memory.changes == WORKER_STEPS


async def test_replacement_does_not_wait_for_a_workload_that_may_need_the_new_machine(memory):
    memory.after("Reset", Ceph(memory).degrade)
    await remove(memory, "w1", health_checks=CEPH_CHECKS, retiring=("w2",))
    assert memory.changes == WORKER_STEPS


async def test_retirement_of_a_node_that_served_nothing_does_not_wait_for_the_workload(memory):
    memory.kubernetes.set_ready("w1", False)
    Ceph(memory).degrade()
    await remove(memory, "w1", health_checks=CEPH_CHECKS, retiring=("w1",))
    assert memory.changes == ["Reset w1", "delete nodes/w1"]


async def test_renamed_machine_loses_only_its_old_node(memory):
    memory.kubernetes.add("nodes", node("db1", memory["w1"].address))
    await remove_old_name(membership(memory, "w1"), memory.credentials, memory.report)
    assert memory.changes == ["delete nodes/w1"]


async def test_only_a_machine_with_a_ready_node_is_up(memory):
    memory.kubernetes.set_ready("w1", False)
    del memory.kubernetes.nodes["w2"]
    assert [name for name in ("cp1", "w1", "w2") if await is_up(membership(memory, name), memory.credentials)] == [
        "cp1"
    ]


@pytest.mark.parametrize("retiring", [(), ("cp3",)])
async def test_learner_is_removed_by_a_voter_and_then_reset(memory, retiring):
    memory["cp3"].member.is_learner = True
    await remove(memory, "cp3", retiring=retiring)
    assert memory.changes[-3:] == ["EtcdRemoveMemberByID cp1", "Reset cp3", "delete nodes/cp3"]
    assert not memory.requests("Reset")[0].graceful
