"""Which renewals of a Lease count, and how long a Node keeps the annotation of an unverified change."""

import asyncio
import time
from datetime import UTC, datetime

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.lease_gate import LeaseGate, LeaseReader
from tests.lifecycle.node.outages import raise_alarm
from tests.memory_cluster.errors import HttpError, LostConnectionError

TIMEOUT = 4
"""Seconds within which a working kubelet renews its Lease."""
NOT_RENEWED = "the kubelet of w1 has not renewed its Lease"


@pytest.fixture
def gate(memory, monkeypatch):
    """The gate of an operation that began a minute ago."""
    monkeypatch.setattr("talos_stacks.lifecycle.health.lease.DEFAULT_DURATION", 2 * TIMEOUT)
    gate = LeaseGate(memory.control_planes, memory.credentials, memory.wait_options(timeout=1))
    memory.clock.advance(60)
    return gate


@pytest.fixture
def w1(memory):
    return memory["w1"].ref


def cut_off(memory, name="w1", *, age=0):
    """Stop the renewals of one Lease. The last one was ``age`` seconds ago."""
    renew = memory.kubernetes.renew_lease
    memory.kubernetes.renew_lease = lambda other: other == name or renew(other)
    renewed = datetime.fromtimestamp(time.time() - age, UTC).isoformat()
    memory.kubernetes.objects["leases"][name]["spec"]["renewTime"] = renewed


def reconnect(memory):
    del memory.kubernetes.renew_lease


def is_unverified(memory):
    return UNVERIFIED in memory.kubernetes.annotations("w1")


@pytest.mark.parametrize(("age", "counts"), [(-2, False), (-1, True), (3, True), (4, False)])
async def test_only_a_renewal_within_one_interval_shows_that_the_node_works(memory, gate, w1, age, counts):
    """The node's time is rounded down, so it can be a second before the renewal."""
    cut_off(memory, age=age)
    await gate.record(w1)
    assert (gate.is_required(w1), is_unverified(memory), not memory.warnings) == (counts, counts, counts)
    assert memory.clock.now - 60 == (0 if counts else pytest.approx(TIMEOUT, abs=0.25))


@pytest.mark.parametrize("doubt", ["unreadable clock", "silent Node", "annotation"])
async def test_recent_renewal_does_not_suffice_in_doubt(memory, gate, w1, doubt):
    cut_off(memory)
    if doubt == "unreadable clock":
        memory["w1"].files["/proc/stat"] = b""
    elif doubt == "silent Node":
        memory.kubernetes.set_ready("w1", "Unknown")
    else:
        memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    assert await gate.find_cut_off(memory.workers) == {"w1"}
    watched = memory.clock.now
    assert await gate.find_cut_off([w1]) == {"w1"}
    assert memory.clock.now == watched, "the same renewal is not watched twice"


@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (lambda memory: memory["w1"].services.update(kubelet=None), "its kubelet does not run"),
        (lambda memory: memory["w1"].services.update(kubelet=("Waiting", False, "")), "its kubelet does not run"),
        (lambda memory: memory.kubernetes.nodes.pop("w1"), "it has no Node"),
        (lambda memory: memory.fail("get leases/w1", HttpError(403)), "a request failed"),
        (raise_alarm, "database space exceeded"),
    ],
    ids=["no kubelet", "stopped kubelet", "no Node", "unreadable Lease", "alarm"],
)
async def test_node_that_is_not_known_to_work_needs_no_renewal_after_its_change(memory, gate, w1, damage, reason):
    damage(memory)
    await gate.record(w1)
    cut_off(memory)
    await gate.wait(w1)
    (warning,) = memory.warnings
    assert "skipping the Lease check" in warning and reason in warning
    assert memory.changes == []


async def test_node_that_has_stopped_working_since_an_earlier_record_needs_no_renewal(memory, gate, w1):
    await gate.record(w1)
    memory["w1"].enter_maintenance()
    await gate.record(w1)
    assert not gate.is_required(w1) and memory.warnings == []


@pytest.mark.parametrize("call", ["ServiceList w1", "get leases/w1"])
async def test_one_failed_query_does_not_skip_the_check(memory, gate, w1, call):
    memory.fail(call, HttpError(500) if "leases" in call else LostConnectionError(), times=1)
    await gate.record(w1)
    assert gate.is_required(w1) and memory.warnings == []


async def test_node_that_cannot_be_annotated_still_has_to_renew(memory, gate, w1):
    memory.fail("annotate", HttpError(403))
    await gate.record(w1)
    (warning,) = memory.warnings
    assert "an interrupted Lease check will not be repeated" in warning
    cut_off(memory)
    with pytest.raises(NotReady, match=NOT_RENEWED):
        await gate.wait(w1)


@pytest.mark.parametrize(("timeout", "seconds"), [(None, TIMEOUT), (2, 2)])
async def test_wait_outlasts_two_intervals_unless_it_has_its_own_timeout(memory, gate, w1, timeout, seconds):
    await gate.record(w1)
    cut_off(memory)
    with pytest.raises(NotReady, match=NOT_RENEWED):
        await gate.wait(w1, timeout=timeout)
    assert memory.clock.now - 60 == pytest.approx(seconds, abs=0.25)


async def test_deletion_of_the_lease_is_no_renewal(memory, gate, w1):
    await gate.record(w1)
    cut_off(memory)
    memory.clock.later(0.5, lambda: memory.kubernetes.objects["leases"].pop("w1"))
    with pytest.raises(NotReady, match=NOT_RENEWED):
        await gate.wait(w1, timeout=1)


@pytest.mark.parametrize(
    ("has_restarted", "age", "counts"), [(True, 0, True), (True, 1, False), (True, 2, False), (False, 0, False)]
)
async def test_earlier_renewal_counts_only_after_a_restart_of_the_kubelet(memory, gate, w1, has_restarted, age, counts):
    await gate.record(w1)
    events = [{"state": "Starting", "ts": {"seconds": int(time.time()) - 1}}]
    kubelet = {"id": "kubelet", "state": "Running", "events": {"events": events}}
    memory.handlers["ServiceList"] = lambda *_: {"services": [kubelet]}
    cut_off(memory, age=age)
    (error,) = await asyncio.gather(gate.wait(w1, timeout=0.5, has_restarted=has_restarted), return_exceptions=True)
    assert error is None if counts else NOT_RENEWED in str(error)


async def test_annotation_stays_until_the_later_gates_have_passed(memory, gate, w1):
    await gate.record(w1)
    assert await gate.find_cut_off([w1]) == set() and is_unverified(memory)
    await gate.wait(w1)
    assert not gate.is_required(w1)
    assert await gate.find_cut_off([w1]) == set() and is_unverified(memory)
    confirmed = memory.clock.now
    await gate.confirm(w1)
    assert not is_unverified(memory) and memory.clock.now == confirmed


async def test_alarm_during_the_wait_leaves_the_check_to_a_later_update(memory, gate, w1):
    await gate.record(w1)
    cut_off(memory)
    raise_alarm(memory)
    await gate.wait(w1)
    (warning,) = memory.warnings
    assert "skipping the Lease check" in warning and "NOSPACE" in warning
    memory.etcd.alarms.clear()
    await gate.confirm(w1)
    assert is_unverified(memory)


async def test_node_is_not_called_cut_off_during_an_alarm(memory, gate, w1):
    cut_off(memory, age=30)
    raise_alarm(memory)
    assert await gate.find_cut_off([w1]) == set()


@pytest.mark.parametrize("has_waited", [False, True])
@pytest.mark.parametrize("works", [True, False])
async def test_abandoned_change_leaves_the_annotation_only_on_a_node_that_is_cut_off(
    memory, gate, w1, has_waited, works
):
    await gate.record(w1)
    if has_waited:
        await gate.wait(w1)
    if not works:
        cut_off(memory)
    memory.lines.clear()
    await gate.abandon(w1)
    assert (is_unverified(memory), gate.is_required(w1), memory.lines) == (not works, False, [])


async def test_node_without_a_change_is_not_queried(memory, gate, w1):
    await gate.wait(w1)
    await gate.abandon(w1)
    await gate.record_dependents(w1, memory.workers)
    await gate.wait_for_unverified([])
    assert memory.calls == []


@pytest.mark.parametrize("is_repaired", [True, False])
async def test_annotation_of_an_earlier_update_goes_once_the_node_renews_again(memory, gate, w1, is_repaired):
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    cut_off(memory)
    await gate.record(w1)
    if is_repaired:
        memory.clock.later(1, lambda: reconnect(memory))
    memory.lines.clear()
    await gate.confirm(w1)
    assert (is_unverified(memory), memory.lines) == (not is_repaired, [])


async def test_wait_for_a_node_that_an_earlier_update_has_cut_off_removes_its_annotation(memory, gate):
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    cut_off(memory)
    memory.clock.later(TIMEOUT + 1, lambda: reconnect(memory))
    await gate.wait_for_unverified(memory.workers)
    assert not is_unverified(memory)
    memory.calls.clear()
    await gate.wait_for_unverified(memory.workers)
    assert memory.calls == []


@pytest.mark.parametrize("worked_before", [True, False])
async def test_dependent_has_to_renew_only_if_it_worked_before(memory, gate, worked_before):
    cp1 = memory["cp1"].ref
    cut_off(memory, age=0 if worked_before else 30)
    await gate.record(cp1)
    await gate.record_dependents(cp1, memory.workers)
    (error,) = await asyncio.gather(gate.wait(cp1, timeout=1), return_exceptions=True)
    assert NOT_RENEWED in str(error) if worked_before else error is None


async def test_moved_node_is_awaited_at_its_new_address(empty_memory):
    memory = empty_memory.populate(control_planes=1, workers=0)
    gate = LeaseGate(memory.control_planes, memory.credentials, memory.wait_options())
    await gate.record(memory["cp1"].ref)
    memory["cp1"].address = "192.0.2.50"
    gate.follow(memory["cp1"].ref)
    await gate.wait(memory["cp1"].ref)
    await gate.confirm(memory["cp1"].ref)
    assert memory.changes == ["annotate cp1"] * 2 and memory.kubernetes.annotations("cp1") == {}


@pytest.mark.parametrize("state", ["registered", "not registered", "silent"])
async def test_new_node_that_fails_its_gate_is_annotated_if_that_is_possible(memory, gate, w1, state):
    if state == "not registered":
        del memory.kubernetes.nodes["w1"]
    memory["w1"].is_reachable = state != "silent"
    await gate.mark(w1)
    assert memory.changes == (["annotate w1"] if state == "registered" else [])


@pytest.mark.parametrize("works", [True, False])
async def test_reader_tells_whether_a_lease_is_renewed_in_time(memory, w1, works):
    if not works:
        cut_off(memory)
    async with memory.client_pool() as client_pool:
        reader = LeaseReader(memory.control_planes, client_pool, memory.wait_options())
        assert await reader.is_renewed_within(w1, 1) is works
    assert memory.clock.now <= 1


async def test_wait_continues_through_another_api_server(memory, gate, w1):
    await gate.record(w1)
    memory.calls.clear()
    memory.after("get leases/w1", lambda: setattr(memory["cp1"], "is_api_ready", False))
    await gate.wait(w1)
    assert [call.server for call in memory.calls if call.matches("get leases/w1")] == ["cp1", "cp2"]
