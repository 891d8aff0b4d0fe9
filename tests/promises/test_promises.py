"""The promises of the workload check hold for whole updates: in known cases, in a grid and in random ones."""

from dataclasses import replace

import pytest

from talos_stacks.lifecycle.workload.spec import SKIP
from tests.promises.draw import draw
from tests.promises.examples import EXAMPLES
from tests.promises.grid import grid_part, whole_grid
from tests.promises.scenario import TIMEOUT
from tests.promises.search import find_violations

pytestmark = pytest.mark.slow

_GROUP = 25
_GRID = whole_grid()


def _in_groups(numbers):
    groups = [numbers[start : start + _GROUP] for start in range(0, len(numbers), _GROUP)]
    return [pytest.param(group, id=str(group[0])) for group in groups]


def _broken(numbers, scenario_of):
    violations = {number: find_violations(scenario_of(number)) for number in numbers}
    return {number: found for number, found in violations.items() if found}


@pytest.mark.parametrize("name", EXAMPLES)
def test_known_scenario_keeps_the_promises(name):
    assert find_violations(EXAMPLES[name]) == []


@pytest.mark.parametrize("seeds", _in_groups(range(150)))
def test_no_example_breaks_a_promise(seeds):
    assert _broken(seeds, draw) == {}


@pytest.mark.parametrize("indexes", _in_groups(grid_part()))
def test_part_of_the_grid_keeps_the_promises(indexes):
    assert _broken(indexes, _GRID.__getitem__) == {}


@pytest.mark.search
@pytest.mark.parametrize("indexes", _in_groups(range(len(_GRID))))
def test_whole_grid_keeps_the_promises(indexes):
    assert _broken(indexes, _GRID.__getitem__) == {}


@pytest.mark.parametrize("promise", ["1", "2"])
def test_oracle_notices_a_rollout_without_the_check(monkeypatch, promise):
    monkeypatch.setenv(SKIP, "1")
    assert any(found.startswith(promise) for found in find_violations(EXAMPLES["node-without-ready-pods"]))


@pytest.mark.parametrize(("promise", "name"), [("3", "budget-before-a-revert"), ("4", "slow-rolling-update")])
def test_oracle_notices_a_rollout_that_gives_up_too_early(promise, name):
    scenario = replace(EXAMPLES[name], start_seconds=TIMEOUT * 10, event=None)
    assert any(found.startswith(promise) for found in find_violations(scenario))
