"""etcd's alarms are cleared only for the sake of a former member, and never while current data is damaged."""

from types import SimpleNamespace

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.models import EtcdAlarm
from talos_stacks.lifecycle.health.etcd_alarms import active_alarms, alarms_in, clear_obsolete_alarms
from tests.lifecycle.health.queries import ask
from tests.memory_cluster.errors import RpcError

CP1, FORMER, NOBODY = 0xA1, 0xFF, 0


@pytest.mark.parametrize(
    ("alarms", "cleared"),
    [
        ([], []),
        ([(CP1, "NOSPACE")], []),
        ([(FORMER, "CORRUPT"), (CP1, "NOSPACE")], ["CORRUPT", "NOSPACE"]),
        ([(FORMER, "NOSPACE"), (CP1, "CORRUPT")], []),
        ([(FORMER, "NOSPACE"), (NOBODY, "CORRUPT")], []),
    ],
)
async def test_alarm_of_a_former_member_is_cleared_unless_that_would_hide_damage(memory, alarms, cleared):
    memory.etcd.alarms += alarms
    assert await ask(memory, clear_obsolete_alarms) == cleared
    assert memory.etcd.alarms == ([] if cleared else alarms)
    assert [request.query_local for request in memory.requests("EtcdMemberList")] == ([True] if alarms else [])


def test_alarm_without_a_member_belongs_to_the_whole_cluster():
    status = SimpleNamespace(errors=["etcdserver: no leader", "alarm:CORRUPT ", "memberID:161 alarm:NOSPACE "])
    assert alarms_in(status) == [EtcdAlarm(0, "CORRUPT"), EtcdAlarm(161, "NOSPACE")]


@pytest.mark.parametrize(("failing", "count"), [("cp1", 1), ("*", 0)])
async def test_alarms_come_from_the_first_member_that_answers(memory, failing, count):
    memory.etcd.alarms.append((CP1, "NOSPACE"))
    memory.fail(f"EtcdStatus {failing}", RpcError(Code.INTERNAL))
    async with memory.client_pool() as client_pool:
        assert len(await active_alarms(client_pool, memory.control_planes)) == count
