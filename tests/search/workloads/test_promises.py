"""The promises of the workload check hold for whole updates: in known cases, in a grid and in random ones."""

from dataclasses import replace

import pytest

from talos_stacks.lifecycle.workload.spec import SKIP
from tests.search.seeds import cases
from tests.search.workloads.draw import draw
from tests.search.workloads.examples import EXAMPLES
from tests.search.workloads.grid import whole_grid
from tests.search.workloads.scenario import TIMEOUT
from tests.search.workloads.search import play

pytestmark = pytest.mark.slow

_SCENARIOS = 25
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


@cases(every_submission=3, release=50)
def test_no_example_breaks_a_promise(dice):
    for _ in range(_SCENARIOS):
        assert_promises_are_kept(draw(dice))


@cases(every_submission=3, release=30)
def test_grid_keeps_the_promises(dice):
    for scenario in dice.sample(whole_grid(), _SCENARIOS):
        assert_promises_are_kept(scenario)


def test_oracle_notices_a_rollout_without_the_check(monkeypatch):
    monkeypatch.setenv(SKIP, "1")
    assert {"1", "2"} <= broken_promises(EXAMPLES["node-without-ready-pods"])


@pytest.mark.parametrize(("promise", "name"), [("3", "budget-before-a-revert"), ("4", "slow-rolling-update")])
def test_oracle_notices_a_rollout_that_gives_up_too_early(promise, name):
    assert promise in broken_promises(replace(EXAMPLES[name], start_seconds=TIMEOUT * 10, event=None))
