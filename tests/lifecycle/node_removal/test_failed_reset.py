"""A reset that is lost, aborted or slow never counts as done, and is repeated only a few times."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.steps import Erasure
from tests.lifecycle.node_removal.in_memory import assert_rejected, membership, remove
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError


@pytest.mark.parametrize("takes_effect", [False, True])
@pytest.mark.parametrize(("call", "error"), [("Reset", LostConnectionError()), ("delete", HttpError(500))])
async def test_interrupted_call_takes_effect_once(memory, call, error, takes_effect):
    memory.fail(call, error, times=1, takes_effect=takes_effect)
    await remove(memory, "w1")
    assert memory.changes.count("Reset w1") == memory.changes.count("delete nodes/w1") == 1


@pytest.mark.parametrize(("code", "attempts"), [(Code.UNAVAILABLE, 5), (Code.PERMISSION_DENIED, 1)])
async def test_node_that_takes_no_reset_is_uncordoned(memory, code, attempts):
    memory.fail("Reset", RpcError(code), times=attempts)
    with pytest.raises(OperationError, match=code.name):
        await remove(memory, "w1")
    assert len(memory.requests("Reset")) == attempts
    assert memory.changes[-1] == "uncordon w1"


@pytest.mark.parametrize(("name", "resets"), [("w1", 1), ("cp1", 3)])
async def test_node_that_aborts_its_resets_stays_in_the_cluster(memory, name, resets):
    memory[name].aborted_resets = resets
    with pytest.raises(OperationError, match="dmesg"):
        await remove(memory, name)
    assert memory.changes.count(f"Reset {name}") == resets
    assert memory.changes[-1] == f"uncordon {name}"
    assert memory.etcd.names == ["cp1", "cp2", "cp3"]


async def test_lost_request_does_not_lift_the_limit_of_resets(memory):
    memory["cp1"].aborted_resets = 4
    memory.fail("Reset", LostConnectionError(), skip=2, times=1)
    with pytest.raises(OperationError, match="dmesg"):
        await remove(memory, "cp1")
    assert memory.changes.count("Reset cp1") == 3


@pytest.mark.parametrize("was_removed", [False, True])
async def test_aborted_reset_is_repeated_once_the_member_is_healthy_or_gone(memory, was_removed):
    machine = memory["cp1"]

    def recover():
        machine.services.clear()
        if was_removed:
            memory.etcd.remove(machine.member.id)

    def reboot_with_unhealthy_member():
        machine.boot()
        machine.stop_etcd()
        memory.clock.later(0.5, recover)
        memory.handlers["Reset"] = reset

    reset = memory.handlers["Reset"]
    memory.handlers["Reset"] = lambda *_: reboot_with_unhealthy_member()
    await remove(memory, "cp1")
    assert [request.graceful for request in memory.requests("Reset")] == [True, not was_removed]
    assert not memory.requests("EtcdRemoveMemberByID")


async def test_member_that_reboots_instead_of_powering_off_is_not_taken_for_dead(memory):
    memory["cp1"].aborted_resets = 1
    memory["cp1"].boot_seconds = 3.5
    await remove(memory, "cp1", reboot=False, timeout=8)
    assert memory.changes.count("Reset cp1") == 2
    assert not memory.requests("EtcdRemoveMemberByID")


@pytest.mark.parametrize(
    ("name", "reboot", "aborted_resets", "may_have_moved"),
    [("w1", True, 0, True), ("w1", False, 0, False), ("cp1", True, 1, False)],
)
async def test_erased_machine_that_never_comes_back_may_be_at_a_dhcp_address(
    memory, name, reboot, aborted_resets, may_have_moved
):
    memory[name].boot_seconds = 100
    memory[name].aborted_resets = aborted_resets
    await remove(memory, name, reboot=reboot)
    assert any("DHCP" in line for line in memory.lines) is may_have_moved


async def remove_machine_that_aborts_its_reset_and_then_dies(memory, *, may_be_dead):
    memory["cp1"].aborted_resets = 1

    def lose_power(*_):
        memory["cp1"].power_off()
        raise LostConnectionError

    memory.after("Reset", lambda: memory.handlers.update(Reset=lose_power))
    memory.clock.limit = 60
    return await remove_node(membership(memory, "cp1"), memory.credentials, memory.report, may_be_dead=may_be_dead)


async def test_aborted_reset_of_a_machine_that_then_dies_is_no_erasure(memory):
    assert await remove_machine_that_aborts_its_reset_and_then_dies(memory, may_be_dead=True) is Erasure.NOT_SEEN


async def test_machine_that_must_answer_keeps_its_member_if_it_dies_after_an_aborted_reset(memory):
    with pytest.raises(OperationError, match="may still have its data"):
        await remove_machine_that_aborts_its_reset_and_then_dies(memory, may_be_dead=False)
    assert "cp1" in memory.etcd.names and "cp1" in memory.kubernetes.nodes


async def test_reset_that_never_starts_is_not_repeated(memory):
    memory.handlers["Reset"] = lambda *_: None
    with pytest.raises(OperationError):
        await remove(memory, "w1", timeout=1)
    assert memory.changes == ["cordon w1", "evict app-w1", "Reset w1"]


async def test_reset_of_an_interrupted_removal_that_hangs_keeps_the_node(memory):
    memory["w1"].stage = Stage.RESETTING
    await assert_rejected(memory, "w1", "w1")


async def test_only_a_graceful_reset_gets_extra_time_to_evict_the_pods(memory):
    memory["w1"].stop_seconds = memory["cp1"].stop_seconds = 2
    await remove(memory, "cp1", timeout=1, drain_timeout=0)
    with pytest.raises(OperationError):
        await remove(memory, "w1", timeout=1, drain_timeout=0)
    assert list(memory.kubernetes.nodes) == ["cp2", "cp3", "w1", "w2"]
