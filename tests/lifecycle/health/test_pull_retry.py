"""A gate repeats a failed pull, and then restarts only what waits for the image and has nothing to lose."""

import asyncio
import time
from math import inf

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen import common_pb2
from talos_stacks.lifecycle.health.conditions import Condition
from talos_stacks.lifecycle.health.pull_retry import retrying_pulls
from talos_stacks.lifecycle.health.pulling import FailedPull
from tests.lifecycle.health.queries import UNKNOWN_CA, check, pull_error, pull_retry_line
from tests.memory_cluster.errors import LostConnectionError, RpcError

IMAGE = "registry.example/image:v1"
PULLED = f"the node can pull {IMAGE} now"


async def poll(memory, user, times=2):
    """Return the result of each poll of cp1, whose log keeps an old error of the pull."""

    async def report_failure(*_):
        return FailedPull.of("192.0.2.1", user, IMAGE, pull_error(IMAGE))

    (condition,) = retrying_pulls([Condition("the image", report_failure)], memory.wait_options())
    return [await check(memory, condition) for _ in range(times)]


async def test_first_poll_reports_the_failure_before_any_attempt(memory):
    (unmet,) = await poll(memory, "kubelet", 1)
    assert (unmet.final, unmet.final_after) == (False, 10)
    assert memory.calls == []
    (line,) = memory.lines
    assert UNKNOWN_CA in line


@pytest.mark.parametrize(
    ("user", "driver", "changes"),
    [
        ("kubelet", common_pb2.CRI, ["ServiceRestart cp1"]),
        ("installer", common_pb2.CONTAINERD, []),
        ("etcd", common_pb2.CRI, []),
    ],
)
async def test_image_is_pulled_once_into_the_containerd_that_needs_it(memory, user, driver, changes):
    *_, last = await poll(memory, user, 4)
    assert [request.containerd.driver for request in memory.requests("Pull")] == [driver]
    assert memory.changes == changes
    assert (last.seen, last.final_after) == (PULLED, inf) and user in last.waiting_for


async def test_image_of_a_static_pod_is_pulled_for_the_kubelet(memory):
    await poll(memory, "kube-scheduler")
    assert [request.namespace for request in memory.requests("ImagePull")] == [common_pb2.NS_CRI]
    assert [request.id for request in memory.requests("ServiceRestart")] == ["kubelet"]


@pytest.mark.parametrize(
    ("cause", "final", "final_after"),
    [(f"{IMAGE}: not found", True, 10), ("401 Unauthorized", False, 10), ("503 Service Unavailable", False, inf)],
)
async def test_cause_of_the_new_attempt_decides_how_long_the_wait_goes_on(memory, cause, final, final_after):
    memory.fail("Pull", RpcError(Code.UNKNOWN, pull_error(IMAGE, cause)))
    _, unmet = await poll(memory, "kubelet")
    assert unmet.seen.endswith(cause.removeprefix(f"{IMAGE}: "))
    assert (unmet.final, unmet.final_after) == (final, final_after)
    assert memory.changes == []


async def test_pull_that_retries_silently_ends_with_the_first_new_error_in_the_log(memory):
    log, tasks = memory["cp1"].kernel_log, asyncio.all_tasks()
    log.append(pull_retry_line(IMAGE))
    memory.hang("Pull")
    memory.clock.later(1.5, lambda: log.append(pull_retry_line(IMAGE, "401 Unauthorized")))
    _, unmet = await poll(memory, "kubelet")
    assert unmet.seen.endswith("401 Unauthorized")
    assert memory.clock.now == pytest.approx(2)
    assert asyncio.all_tasks() == tasks


@pytest.mark.parametrize("user", ["kubelet", "kube-apiserver"])
async def test_pull_that_hangs_ends_with_the_wait_and_proves_nothing(memory, user):
    memory.hang("*Pull *")
    _, unmet = await poll(memory, user)
    assert unmet.seen.endswith(UNKNOWN_CA) and unmet.final_after == inf
    assert memory.clock.now == pytest.approx(memory.wait_options().timeout)
    assert memory.changes == []


@pytest.mark.parametrize(
    ("state", "age", "has_clock", "reboots"),
    [
        ("Failed", 0, True, True),
        ("Preparing", 21, True, True),
        ("Preparing", 20, True, False),
        ("Preparing", 600, False, False),
        ("Running", 600, True, False),
        ("Waiting", 600, True, False),
        (None, 600, True, False),
    ],
)
async def test_control_plane_is_rebooted_only_if_its_etcd_will_not_start_soon(memory, state, age, has_clock, reboots):
    events = {"events": [{"state": "Starting", "ts": {"seconds": int(time.time()) - age}}]}
    services = [{"id": "etcd", "state": state, "events": events}] if state else []
    memory.handlers["ServiceList"] = lambda *_: {"services": services}
    if not has_clock:
        memory.fail("Read", RpcError(Code.INTERNAL))
    await poll(memory, "etcd")
    assert memory.changes == ["Reboot cp1"] * reboots


@pytest.mark.parametrize(("user", "call"), [("etcd", "Reboot"), ("kubelet", "ServiceRestart")])
async def test_lost_response_to_the_restart_is_no_error(memory, user, call):
    memory["cp1"].stop_etcd()
    memory.fail(call, LostConnectionError(), takes_effect=True)
    _, unmet = await poll(memory, user)
    assert unmet.seen == PULLED
    assert memory.changes == [f"{call} cp1"]
