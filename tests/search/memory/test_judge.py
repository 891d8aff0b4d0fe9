"""The sweep finds each kind of mistake in an operation that was written to have it."""

import asyncio
import contextlib
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.core.errors import OperationError
from tests.memory_cluster.errors import RpcError
from tests.search.memory.cluster import peer_is_down, populate
from tests.search.memory.faults import Kind
from tests.search.memory.judge import Baseline, Operation
from tests.search.memory.operations.commands import deploy
from tests.search.memory.world import Effect, Trial, new_world

pytestmark = pytest.mark.slow


def problems_of(work, obstacle=None):
    """Return the problems by the kind of fault. ``work(client)`` is to reboot cp1."""

    def prepare(world):
        memory = populate(world, 3, 1)

        async def run():
            async with memory.client_pool() as client_pool:
                try:
                    return await work(lambda name="cp1": client_pool.client(memory[name].ref))
                except TalosError as error:
                    raise OperationError(str(error)) from None

        return Trial(world.hooks(run), [Effect("cp1 reboots", lambda: "Reboot cp1" in memory.changes, "not rebooted")])

    baseline = Baseline.of(Operation("reboot", prepare, obstacle=obstacle))
    return {(fault.kind, problem) for fault in baseline.faults for problem in baseline.judge(fault)}


@pytest.mark.parametrize("result", ["", "it was not rebooted"])
def test_success_without_the_effect_is_found_unless_the_result_says_so(result):
    async def ignore_errors(client):
        with contextlib.suppress(TalosError):
            await (await client()).reboot()
            return ""
        return result

    false_success = (Kind.NOT_SENT, "it succeeded, but this is untrue: cp1 reboots")
    assert (false_success in problems_of(ignore_errors)) is (result == "")


def test_guard_that_takes_no_answer_for_a_no_is_found():
    async def check_peer(client):
        with contextlib.suppress(TalosError):
            if (await (await client("cp3")).services())["etcd"]:
                raise OperationError("another member is down")
        await (await client()).reboot()

    assert {(kind, "only with the fault: etcd lost quorum") for kind in Kind} <= problems_of(check_peer, peer_is_down)


def test_operation_that_cannot_be_repeated_is_found():
    async def only_on_first_boot(client):
        if not (await (await client()).boot_id()).endswith("-1"):
            raise OperationError("it has rebooted before")
        await (await client()).reboot()

    assert problems_of(only_on_first_boot) == {(Kind.ANSWER_LOST, "the repetition failed: it has rebooted before")}


def test_repetition_that_takes_a_begun_step_for_a_finished_one_is_found():
    async def record_before_acting(client):
        record = Path("begun")  # Each world has its own folder.
        if not await asyncio.to_thread(record.exists):
            await asyncio.to_thread(record.touch)
            await (await client()).reboot()

    false_success = "repeated with the fault: it succeeded, but this is untrue: cp1 reboots"
    assert (Kind.NOT_SENT, false_success) in problems_of(record_before_acting)


def test_command_that_a_failure_prints_is_the_next_one_to_run():
    with new_world() as world:
        memory = deploy(world)
        memory.fail("Reboot w2", RpcError(Code.PERMISSION_DENIED), times=1)
        reboot = world.command("reboot", "w1", "w2", "--yes")
        assert not reboot().is_success
        assert reboot().is_success
        assert (memory["w1"].boots, memory["w2"].boots) == (2, 2)
