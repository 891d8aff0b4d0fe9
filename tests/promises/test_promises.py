"""The promises of the workload check hold for random clusters, changes, faults and reactions."""

import pytest

from talos_stacks.lifecycle.node.recovery_gate import RecoveryGate
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord
from tests.promises.scenario import Effect, Fault, Kind, Reaction, Scenario, Workload, draw
from tests.promises.search import find_violations

pytestmark = pytest.mark.slow

_GROUP = 25


@pytest.mark.parametrize("first", range(0, 250, _GROUP))
def test_no_example_breaks_a_promise(first):
    violations = {seed: find_violations(draw(seed)) for seed in range(first, first + _GROUP)}
    assert {seed: found for seed, found in violations.items() if found} == {}


def test_batch_begins_together_although_its_first_eviction_ends_in_a_crash():
    fault = Fault(Effect.NEW_PODS_CRASH, frozenset(["db"]), frozenset(["cp1", "w1", "w2", "w3"]), delay=0.0)
    scenario = Scenario(
        workers=5,
        at_once=3,
        uses_control_plane=True,
        workloads=(Workload("db", "Deployment", replicas=2, one_per_node=False),),
        start_seconds=0.0,
        kind=Kind.UPGRADE,
        fault=fault,
        reactions=(Reaction.REVERT,),
    )
    assert find_violations(scenario) == []


async def _skip(*_):
    pass


@pytest.mark.parametrize(
    ("promise", "target", "name", "broken"),
    [
        ("1", RecoveryGate, "review", _skip),
        ("2", RecoveryGate, "review", _skip),
        ("3", RecoveryRecord, "changed_among", lambda *_: frozenset()),
    ],
)
def test_search_finds_a_broken_promise(monkeypatch, promise, target, name, broken):
    monkeypatch.setattr(target, name, broken)
    assert any(found.startswith(promise) for seed in range(100) for found in find_violations(draw(seed)))
