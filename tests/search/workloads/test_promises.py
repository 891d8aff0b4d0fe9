"""The promises of the workload check hold for whole updates: in known cases, in a grid and in random ones."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.lifecycle.workload import decision
from talos_stacks.lifecycle.workload.record import RecoveryRecord
from talos_stacks.lifecycle.workload.spec import SKIP
from talos_stacks.lifecycle.workload.workload_list import WorkloadList
from tests.search.seeds import cases
from tests.search.workloads.draw import draw
from tests.search.workloads.examples import EXAMPLES
from tests.search.workloads.grid import whole_grid
from tests.search.workloads.scenario import TIMEOUT
from tests.search.workloads.search import play

pytestmark = pytest.mark.slow

_SCENARIOS = 15
"""The number of scenarios in one case."""


def assert_promises_are_kept(scenario):
    oracle = play(scenario)
    if oracle.violations:
        pytest.fail("\n".join([str(scenario), *oracle.story, *oracle.violations]), pytrace=False)


def broken_promises(scenario):
    return {violation[0] for violation in play(scenario).violations}


@pytest.mark.parametrize("name", EXAMPLES)
def test_known_scenario_keeps_the_promises(name):
    assert_promises_are_kept(EXAMPLES[name])


@cases(every_submission=2, release=50)
def test_no_example_breaks_a_promise(dice):
    for _ in range(_SCENARIOS):
        assert_promises_are_kept(draw(dice))


@cases(every_submission=1, release=25)
def test_grid_keeps_the_promises(dice):
    for scenario in dice.sample(whole_grid(), _SCENARIOS):
        assert_promises_are_kept(scenario)


def test_oracle_notices_a_rollout_without_the_check(monkeypatch):
    monkeypatch.setenv(SKIP, "1")
    assert {"1", "2"} <= broken_promises(EXAMPLES["node-without-ready-pods"])


@pytest.mark.parametrize(("promise", "name"), [("3", "budget-before-a-revert"), ("4", "slow-rolling-update")])
def test_oracle_notices_a_rollout_that_gives_up_too_early(promise, name):
    assert promise in broken_promises(replace(EXAMPLES[name], start_seconds=TIMEOUT * 10, event=None))


@pytest.mark.parametrize(
    ("promise", "example", "target", "name", "broken"),
    [
        ("2", "correction-in-a-batch", decision, "_can_spread", lambda *_: False),
        ("2", "correction-in-a-batch", decision, "_is_on_way_to_repair", lambda change, *_: change.kinds),
        ("2", "correction-in-a-batch", RecoveryRecord, "including", lambda record, _: record),
        ("2", "healthy-node-of-a-batch", decision, "_is_damaged", lambda node, it: node.name in it.record.names),
        ("1", "scale-event", WorkloadList, "_reopen_relapses", AsyncMock(return_value=set())),
    ],
)
def test_oracle_notices_a_broken_rule(monkeypatch, promise, example, target, name, broken):
    monkeypatch.setattr(target, name, broken)
    assert promise in broken_promises(EXAMPLES[example])
