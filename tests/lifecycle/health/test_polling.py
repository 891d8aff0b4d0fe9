"""When a wait polls, when it gives up, and which errors it passes on."""

import asyncio
import itertools
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Code, CredentialsError, NotReady
from talos_stacks.clients.talos.errors import EndpointError
from talos_stacks.lifecycle.health import polling
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, Condition
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.memory_cluster.errors import RpcError

NODE = NodeRef("cp1", "192.0.2.1")
EACH_SECOND = Backoff(first=1, factor=1)
SLOW, DOOMED = Unmet("slow", "", "it"), Unmet("doomed", "", "it", final_after=2)


@pytest.mark.parametrize(
    ("results", "backoff", "times"),
    [
        ([SLOW], Backoff(first=0.5, factor=2, longest=2), [0, 0.5, 1.5, 3.5, 5.5]),
        ([SLOW], EACH_SECOND, [0, 1, 2, 3, 4, 5, 6]),
        ([SLOW], polling.NO_RETRY, [0]),
        ([Unmet("wrong", "", final=True)], EACH_SECOND, [0]),
        ([SLOW, DOOMED], EACH_SECOND, [0, 1, 2, 3]),
        ([DOOMED, SLOW, DOOMED], EACH_SECOND, [0, 1, 2, 3, 4]),
    ],
)
async def test_wait_ends_at_its_timeout_or_with_a_failure_that_has_lasted(virtual_clock, results, backoff, times):
    answers, polls = itertools.chain(results, itertools.repeat(results[-1])), []

    async def probe():
        polls.append(virtual_clock.now)
        return next(answers)

    with pytest.raises(NotReady) as failure:
        await polling.poll_until(NODE, probe, WaitOptions(timeout=6, backoff=backoff))
    assert polls == times
    assert (failure.value.waited, failure.value.is_endpoint_failure) == (times[-1], False)


async def test_long_wait_reports_its_condition_once_and_then_every_half_minute_until_it_ends(virtual_clock):
    lines = []
    with pytest.raises(NotReady):
        await polling.poll_until(NODE, AsyncMock(return_value=SLOW), WaitOptions(timeout=70, report=lines.append))
    await asyncio.sleep(100)
    assert [line.partition(": ")[2] for line in lines] == [
        "waiting for it",
        "still waiting for it after 30 s; last seen: slow",
        "still waiting for it after 60 s; last seen: slow",
    ]


@pytest.mark.parametrize(("timeout", "seconds"), [(600, 20), (5, 5)])
async def test_unanswered_query_is_repeated_each_second_for_a_brief_outage(virtual_clock, timeout, seconds):
    query = AsyncMock(return_value=Unknown("down", ""))
    assert isinstance(await polling.retry_unknown(query, WaitOptions(timeout=timeout)), Unknown)
    assert seconds - 1 <= virtual_clock.now <= seconds <= query.call_count <= seconds + 1


@pytest.mark.parametrize(("timeout", "seconds"), [(600, 15), (8, 6)])
async def test_every_attempt_of_a_call_fits_into_the_wait(memory, timeout, seconds):
    memory.hang("Version")
    options = WaitOptions(timeout=timeout, backoff=polling.NO_RETRY)
    with pytest.raises(NotReady, match="no response within") as failure:
        await polling.wait([(NODE, [API_RESPONDS])], memory.credentials, wait_options=options)
    assert failure.value.waited == seconds


async def test_error_that_is_no_timeout_is_passed_on(memory):
    broken = Condition("a key", AsyncMock(side_effect=CredentialsError("no key")))
    with pytest.raises(CredentialsError):
        await polling.wait([(NODE, [broken])], memory.credentials, wait_options=memory.wait_options())
    with pytest.raises(CredentialsError):
        await polling.all_of([asyncio.sleep(0), broken.check()])


async def test_all_nodes_that_are_not_ready_are_named_in_one_error():
    errors = [NotReady(name, "it", "slow", "look", waited=3) for name in "ab"]
    with pytest.raises(NotReady) as failure:
        await polling.all_of(AsyncMock(side_effect=error)() for error in errors)
    assert str(failure.value).splitlines() == list(map(str, errors))


async def test_node_behind_failed_endpoints_does_not_count_as_failing(memory):
    memory.fail("Version cp1", EndpointError("cp1", "no route"))
    memory.fail("Version cp2", RpcError(Code.INTERNAL))
    checks = [(node, [API_RESPONDS]) for node in memory.control_planes]
    assert await polling.find_failing(checks, memory.credentials, wait_options=polling.ONE_TRY) == {"cp2"}


@pytest.mark.parametrize(
    ("vm", "error", "suggests_reset"),
    [
        ("VM 7", RpcError(Code.UNAVAILABLE), True),
        ("VM 7", EndpointError("cp1", "no route"), False),
        ("", RpcError(Code.UNAVAILABLE), False),
    ],
)
async def test_reset_is_suggested_only_for_a_vm_that_is_silent_itself(memory, vm, error, suggests_reset):
    memory.fail("Version", error)
    with pytest.raises(NotReady) as failure:
        await polling.wait_for_api(NODE, memory.credentials, wait_options=polling.ONE_TRY, vm=vm)
    assert ("reset it on the platform" in failure.value.hint) is suggests_reset


@pytest.mark.parametrize("is_first_call_lost", [False, True])
async def test_one_anonymous_answer_proves_maintenance_mode(memory, is_first_call_lost):
    memory["cp1"].enter_maintenance()
    memory["cp1"].is_on = not is_first_call_lost
    connect = memory.connect

    async def start_after_the_first_call(address, port):
        try:
            return await connect(address, port)
        finally:
            memory["cp1"].is_on = True

    memory.connect = start_after_the_first_call
    options = WaitOptions(attempts=1, backoff=polling.NO_RETRY)
    assert await polling.wait_for_api(NODE, memory.credentials, wait_options=options) is True
    assert len(memory.requests("Version")) == 1
