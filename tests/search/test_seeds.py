"""One seed decides the cases of every search, and a failure says how to repeat it."""

import re

import pytest

from tests.checkout import ROOT
from tests.search.seeds import drawn

SEARCHES = """
from hypothesis import given, strategies
from tests.search.seeds import cases, drawn

@given(strategies.integers())
def test_examples(number):
    print("drew example", number)

@cases(every_submission=1, release=2)
def test_dice(dice):
    print("drew dice", dice.random())
    print("drew sample", drawn(range(1000), 5))
    assert False
"""


@pytest.mark.slow
def test_seed_decides_every_draw_and_a_failure_prints_it(pytester, monkeypatch):
    pytester.makepyfile(test_it=SEARCHES)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    def run(seed, scale=""):
        monkeypatch.setenv("SEED", seed)
        monkeypatch.setenv("N", scale)
        return pytester.runpytest_subprocess("-s", "-p", "tests.search.seeds", "-p", "_hypothesis_pytestplugin")

    def draws(result):
        kinds = ("example", "dice", "sample")
        return [re.findall(rf"drew {kind} (.*)", str(result.stdout)) for kind in kinds]

    first, larger = run("7"), run("8", "1.5")
    assert draws(first) == draws(run("7"))
    assert all(
        one[:3] != other[:3] or one[-1] != other[-1] for one, other in zip(*map(draws, (first, larger)), strict=True)
    )
    assert (first.parseoutcomes()["failed"], larger.parseoutcomes()["failed"]) == (3, 4)
    larger.stdout.fnmatch_lines(["SEED=8 N=1.5 .venv/bin/python -m pytest 'test_it.py::test_dice[[]3[]]'"])


def test_larger_sample_and_further_item_keep_what_was_drawn():
    sample = drawn(range(100), 10)
    assert len(sample) == 10 and set(sample) < set(drawn(range(101), 11))
