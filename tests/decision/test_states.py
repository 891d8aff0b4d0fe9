"""In every state that a rollout can reach, the promises of the workload check hold."""

import pytest

from talos_stacks.lifecycle.workload import decision
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from talos_stacks.lifecycle.workload.workload_list import WorkloadList
from tests.decision.attempt import ViolationError, install
from tests.decision.cluster import Fault
from tests.decision.states import explore, setups

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _without_clients(monkeypatch):
    install(monkeypatch)


def count_states(size, fault, **options):
    return sum(explore(setup) for setup in setups(size, **options) if setup.fault is fault)


@pytest.mark.parametrize("fault", Fault, ids=lambda fault: fault.name.lower())
@pytest.mark.parametrize("size", [2, 3, 4])
def test_no_state_breaks_a_promise(size, fault):
    assert count_states(size, fault) > 500


@pytest.mark.search
@pytest.mark.parametrize("fault", Fault, ids=lambda fault: fault.name.lower())
def test_no_order_and_no_kill_breaks_a_promise(fault):
    assert count_states(2, fault, is_thorough=True) > 500


async def _nothing(*_):
    return set()


@pytest.mark.parametrize(
    ("promise", "fault", "target", "name", "broken"),
    [
        ("a healthy node goes down", Fault.RUNTIME, decision, "_can_spread", lambda *_: False),
        ("a healthy node goes down", Fault.CRASH, decision, "_is_on_way_to_repair", lambda change, *_: change.kinds),
        ("a healthy node goes down", Fault.UNFIT, decision, "_is_damaged", lambda n, it: n.name in it.record.names),
        ("succeeds while", Fault.LATE_CRASH, WorkloadList, "_reopen_relapses", _nothing),
        ("a healthy node goes down", Fault.LESS_ROOM, RecoveryRecord, "including", lambda record, _: record),
        ("no next step", Fault.LESS_ROOM, decision, "_is_damaged", lambda *_: False),
    ],
)
def test_enumeration_finds_a_broken_rule(monkeypatch, promise, fault, target, name, broken):
    monkeypatch.setattr(target, name, broken)
    with pytest.raises(ViolationError, match=promise):
        count_states(3, fault)
