"""The calls with which another member removes one. The tests of the removal and the rejoin cover the rejections."""

from unittest.mock import Mock

import pytest

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.spec import NodeTask
from tests.memory_cluster.errors import NotSentError, RpcError

REMOVE = "EtcdRemoveMemberByID"
BUSY = RpcError(Code.UNKNOWN, "etcdserver: unhealthy cluster")


async def call(method, memory, name="cp1", **fields):
    async with memory.client_pool() as client_pool:
        task = memory.task(NodeTask, name, **fields)
        return await method(EtcdMembership(task, client_pool, memory.wait_options(timeout=1)))


@pytest.mark.parametrize(
    ("error", "takes_effect"), [(BUSY, False), (RpcError(Code.CANCELLED), True), (RpcError(Code.NOT_FOUND), True)]
)
async def test_removal_outlasts_a_transient_error(memory, error, takes_effect):
    memory.fail(REMOVE, error, times=1, takes_effect=takes_effect)
    await call(EtcdMembership.force_remove, memory)
    assert memory.changes == [f"{REMOVE} cp2"]
    assert memory.etcd.names == ["cp2", "cp3"]


async def test_rejected_removal_is_not_repeated(memory):
    memory.fail(REMOVE, RpcError(Code.PERMISSION_DENIED), times=1)
    with pytest.raises(TalosError):
        await call(EtcdMembership.force_remove, memory)
    assert memory.changes == []


async def test_quorum_is_checked_again_before_each_attempt(memory):
    memory.before(REMOVE, memory["cp3"].stop_etcd)
    memory.fail(REMOVE, BUSY, times=1)
    with pytest.raises(NotReady, match="cp3"):
        await call(EtcdMembership.force_remove, memory)
    assert memory.changes == []


async def test_dead_member_is_removed_through_one_that_is_up(empty_memory):
    memory = empty_memory.populate(5, 0)
    memory.fail("ServiceList cp1", RpcError(Code.UNAVAILABLE))
    memory["cp2"].power_off()
    await call(EtcdMembership.force_remove, memory)
    assert memory.changes == [f"{REMOVE} cp3"]
    assert not memory.requests("AddressSpecs")


async def test_kubeadm_member_is_removed_without_a_talos_call_for_the_vip(memory):
    old = memory.add("old", "controlplane", has_talos=False)
    memory.connect = Mock(wraps=memory.connect)
    await call(EtcdMembership.force_remove, memory, "old")
    assert (old.address, TALOS_API_PORT) not in [made.args for made in memory.connect.call_args_list]
    assert memory.changes == [f"{REMOVE} cp1"]


async def test_vip_is_handed_off_once_before_the_member_is_cut_off(memory):
    memory.vip = "cp1"
    memory.before(REMOVE, lambda: setattr(memory, "vip", "cp1"))
    memory.fail(REMOVE, BUSY, times=1)
    await call(EtcdMembership.force_remove, memory)
    assert memory.changes == ["ServiceRestart cp1", f"{REMOVE} cp2"]


async def test_only_control_plane_keeps_the_vip(empty_memory):
    memory = empty_memory.populate(1, 0)
    memory.vip = "cp1"
    await call(EtcdMembership.hand_off_vip, memory)
    assert memory.changes == []


async def test_member_that_is_newer_than_the_state_blocks_a_removal_only_if_it_is_silent(empty_memory):
    memory = empty_memory.populate(5, 0)
    known = memory.control_planes[:4]
    memory["cp1"].power_off()
    memory["cp5"].power_off()
    with pytest.raises(NotReady, match="cp5"):
        await call(EtcdMembership.force_remove, memory, control_planes=known)
    assert memory.changes == []
    memory["cp5"].boot()
    await call(EtcdMembership.force_remove, memory, control_planes=known)
    assert memory.changes == [f"{REMOVE} cp2"]


async def test_leftover_member_at_the_address_of_another_is_not_the_nodes_own(memory):
    memory.etcd.remove(memory["cp1"].member.id)
    memory.etcd.add("cp2", memory["cp2"].address)
    assert await call(EtcdMembership.membership, memory) == (False, 3)


async def test_alarm_is_read_from_the_node_itself_first(memory):
    memory.etcd.alarms.append((memory["cp1"].member.id, "NOSPACE"))
    assert await call(EtcdMembership.active_alarm, memory, "cp3") == "NOSPACE"
    assert {made.server for made in memory.calls} == {"cp3"}


async def test_obsolete_alarm_is_cleared_through_a_healthy_talos_member(empty_memory):
    memory = empty_memory
    memory.add("old", "controlplane", has_talos=False)
    memory.populate(3, 0)["cp1"].is_partitioned = True
    await call(EtcdMembership.clear_obsolete_alarms, memory)
    assert not memory.requests("EtcdAlarmList")
    memory.etcd.alarms.append((0xDEAD, "CORRUPT"))
    await call(EtcdMembership.clear_obsolete_alarms, memory)
    assert memory.changes == ["EtcdAlarmDisarm cp2"]


async def test_only_a_learner_may_leave_while_another_control_plane_has_no_member(empty_memory):
    memory = empty_memory.populate(4, 0)
    assert await call(EtcdMembership.wait_until_safe_to_leave, memory) is None
    memory.etcd.remove(memory["cp4"].member.id)
    memory["cp4"].stop_etcd()
    with pytest.raises(NotReady, match="cp4"):
        await call(EtcdMembership.wait_until_safe_to_leave, memory)
    memory["cp1"].member.is_learner = True
    assert await call(EtcdMembership.wait_until_safe_to_leave, memory) is None


async def test_learner_may_not_leave_while_quorum_is_unknown(memory):
    memory["cp1"].member.is_learner = True
    memory["cp3"].is_reachable = False
    with pytest.raises(NotReady):
        await call(EtcdMembership.wait_until_safe_to_leave, memory)


@pytest.mark.parametrize("has_talos", [True, False])
async def test_member_that_the_stack_lacks_is_accepted_only_as_a_running_talos_node(memory, has_talos):
    known = memory.control_planes
    other = memory.add("other", "controlplane", has_talos=has_talos)
    if has_talos:
        assert await call(EtcdMembership.wait_until_safe_to_leave, memory, control_planes=known) is None
        other.power_off()
    views = await call(EtcdMembership._views, memory, control_planes=known)
    assert [view.address for view in views if not view.in_file] == [other.address]
    with pytest.raises(NotReady, match="other"):
        await call(EtcdMembership.force_remove, memory, control_planes=known)
    assert memory.changes == []


async def test_vip_is_handed_off_although_the_node_is_briefly_silent(memory):
    memory.vip = "cp1"
    memory.fail("AddressSpecs", NotSentError(), times=4)
    await call(EtcdMembership.hand_off_vip, memory)
    assert (memory.changes, memory.warnings) == (["ServiceRestart cp1"], [])


async def test_node_that_stays_silent_keeps_its_vip_with_a_warning(memory):
    memory["cp1"].power_off()
    await call(EtcdMembership.hand_off_vip, memory)
    (warning,) = memory.warnings
    assert "if it holds a VIP" in warning
