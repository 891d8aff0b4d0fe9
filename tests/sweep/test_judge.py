"""The sweep finds each kind of mistake in an operation that was written to have it."""

import contextlib

import pytest

from talos_stacks.clients.talos import TalosError
from talos_stacks.lifecycle.errors import OperationError
from tests.sweep.cluster import peer_is_down, populate
from tests.sweep.faults import Kind
from tests.sweep.judge import Baseline, Operation
from tests.sweep.world import Effect, Trial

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
