"""A rejoin erases a member only if the others have quorum and intact data."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.etcd_alarms import CORRUPT, WHOLE_CLUSTER
from talos_stacks.lifecycle.node.etcd_member import quorum_lock
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.node.spec import Outage
from tests.memory_cluster.errors import RpcError


async def rejoin_cp1(memory):
    await rejoin(memory.task(Outage, "cp1", timeout=1), memory.credentials, memory.report)


async def assert_rejected(memory, fact):
    with pytest.raises(OperationError, match=fact):
        await rejoin_cp1(memory)
    assert memory.changes == []


def corrupt(memory, name):
    memory.etcd.alarms.append((memory[name].member.id if name else WHOLE_CLUSTER, CORRUPT))


def steps(memory):
    return [change for change in memory.changes if not change.startswith(("annotate", "EtcdForfeitLeadership"))]


async def test_member_is_removed_between_the_drain_and_the_erasure(memory):
    await rejoin_cp1(memory)
    assert steps(memory) == ["cordon cp1", "EtcdRemoveMemberByID cp2", "Reset cp1", "uncordon cp1"]
    assert memory.etcd.names == ["cp2", "cp3", "cp1"]


async def test_corrupt_member_is_removed_first_so_that_its_node_can_be_drained(memory):
    corrupt(memory, "cp1")
    await rejoin_cp1(memory)
    assert steps(memory) == [
        "EtcdRemoveMemberByID cp2",
        "EtcdAlarmDisarm cp2",
        "cordon cp1",
        "Reset cp1",
        "uncordon cp1",
    ]


@pytest.mark.parametrize("is_corrupt", [False, True])
async def test_member_stays_while_quorum_needs_it(memory, is_corrupt):
    if is_corrupt:
        corrupt(memory, "cp1")
    memory["cp3"].stop_etcd()
    await assert_rejected(memory, "cp3")


async def test_corrupt_member_stays_while_another_control_plane_is_about_to_go_down(memory):
    corrupt(memory, "cp1")
    async with quorum_lock(memory["cp2"].ref, memory.credentials, memory.wait_options()):
        await assert_rejected(memory, "lock")


@pytest.mark.parametrize(("names", "repair"), [(["cp2"], "rejoin cp2"), (["cp1", "cp2"], "restore"), ([""], "restore")])
async def test_member_is_not_erased_if_it_could_copy_damage(memory, names, repair):
    for name in names:
        corrupt(memory, name)
    await assert_rejected(memory, f"etcd {repair}")


async def test_damage_is_noticed_although_no_member_lists_the_alarms(memory):
    corrupt(memory, "cp2")
    memory.fail("EtcdAlarmList", RpcError(Code.INTERNAL, "etcdserver: leader changed"), times=3)
    await assert_rejected(memory, "etcd rejoin cp2")


async def test_alarm_that_is_raised_after_the_members_gave_their_status_counts(memory):
    memory.before("EtcdAlarmList", lambda: corrupt(memory, "cp2"))
    await assert_rejected(memory, "etcd rejoin cp2")


async def test_rejoin_does_not_wait_for_a_lost_quorum(memory):
    for name in ("cp2", "cp3"):
        memory[name].stop_etcd()
        memory.clock.later(0.5, memory[name].boot)
    await assert_rejected(memory, "etcd restore")


async def test_rejoin_fails_if_the_new_member_stays_a_learner(memory):
    def join_as_learner():
        memory["cp1"].member = memory.etcd.add("cp1", memory["cp1"].address, is_learner=True)

    memory.after("Reset", lambda: memory.clock.later(memory["cp1"].stop_seconds, join_as_learner))
    with pytest.raises(OperationError, match="learner"):
        await rejoin_cp1(memory)
    assert memory.kubernetes.cordoned == ["cp1"]


async def test_member_is_not_erased_if_quorum_is_lost_just_before_its_removal(memory):
    memory.after("EtcdForfeitLeadership", memory["cp2"].stop_etcd)
    memory.after("EtcdForfeitLeadership", memory["cp3"].stop_etcd)
    with pytest.raises(OperationError):
        await rejoin_cp1(memory)
    assert steps(memory) == ["cordon cp1"]
