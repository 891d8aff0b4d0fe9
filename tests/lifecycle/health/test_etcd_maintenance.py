"""A member serves nothing while it is defragmented, so that waits for the quorum check."""

import asyncio

import pytest

from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.lifecycle.health import etcd, etcd_maintenance
from talos_stacks.lifecycle.health.polling import Backoff
from talos_stacks.lifecycle.health.quorum import MemberOperation
from tests.memory_cluster.errors import RpcError


async def defragment(memory, **options):
    options = {"wait_options": memory.wait_options(timeout=1), "accept_loss": False} | options
    await etcd_maintenance.defragment(memory["cp1"].ref, memory.control_planes, memory.credentials, **options)


async def test_member_is_not_defragmented_until_the_others_are_up(memory):
    memory["cp3"].stop_etcd()
    with pytest.raises(NotReady, match=r"for etcd quorum to allow .*cp3"):
        await defragment(memory)
    assert memory.changes == []
    memory.clock.later(0.2, memory["cp3"].boot)
    await defragment(memory)
    assert memory.changes == ["EtcdDefragment cp1"]


@pytest.mark.parametrize("waiver", ["accept_loss", "is_full"])
async def test_one_of_two_members_is_rejected_at_once_unless_etcd_may_stop(empty_memory, waiver):
    memory = empty_memory.populate(2, 0)
    with pytest.raises(NotReady):
        await defragment(memory)
    assert memory.changes == []
    await defragment(memory, **{waiver: True})
    assert memory.changes == ["EtcdDefragment cp1"]
    assert memory.clock.now == 0


async def test_defragmentation_may_take_as_long_as_the_wait(memory):
    memory.before("EtcdDefragment", lambda: asyncio.sleep(500))
    await defragment(memory, wait_options=memory.wait_options(timeout=600))
    assert memory.changes == ["EtcdDefragment cp1"]


async def test_defragmentation_fails_if_the_member_stays_unhealthy(memory):
    memory.after("EtcdDefragment", lambda: memory["cp1"].services.update(etcd=("Running", False, "")))
    with pytest.raises(NotReady, match="cp1"):
        await defragment(memory)


async def test_defragmentation_fails_unless_every_peer_lists_the_member_afterward(memory):
    memory.after("EtcdDefragment", lambda: memory.fail("EtcdMemberList cp3", RpcError(Code.INTERNAL)))
    with pytest.raises(NotReady, match="cp3"):
        await defragment(memory)


async def test_stopped_member_gets_half_of_the_timeout_to_start_if_others_are_down_too(memory):
    memory["cp1"].stop_etcd()
    memory["cp2"].stop_etcd()
    await etcd.wait_for_quorum_check(
        MemberOperation.GOES_DOWN,
        memory["cp1"].ref,
        memory.control_planes,
        memory.credentials,
        wait_options=memory.wait_options(timeout=4, backoff=Backoff(first=1, factor=1)),
        accept_loss=False,
    )
    assert memory.clock.now == 2


async def test_report_has_what_the_members_that_answer_know(memory):
    memory.etcd.alarms.append((memory["cp1"].member.id, "NOSPACE"))
    memory["cp1"].power_off()
    memory.fail("EtcdAlarmList cp2", RpcError(Code.INTERNAL))
    async with memory.client_pool() as client_pool:
        report = await etcd_maintenance.collect_report(client_pool, memory.control_planes)
    assert list(report.statuses) == ["cp2", "cp3"]
    assert list(map(report.owner_of, report.alarms)) == ["cp1"]


@pytest.mark.parametrize("kinds", [[], ["NOSPACE"]])
async def test_alarms_come_from_the_statuses_if_no_member_lists_them(memory, kinds):
    memory.etcd.alarms += [(memory["cp1"].member.id, kind) for kind in kinds]
    memory.fail("EtcdAlarmList", RpcError(Code.INTERNAL), times=3)
    async with memory.client_pool() as client_pool:
        report = await etcd_maintenance.collect_report(client_pool, memory.control_planes)
    assert [alarm.kind for alarm in report.alarms] == kinds
