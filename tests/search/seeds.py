"""A pytest plugin that gives every search its seed and its size.

The cases of a search are always the same, unless the variable SEED is set. The variable N multiplies the number of
cases that have the marker ``search``. A failure prints the command that repeats it.
"""

import math
import os
import shlex
from random import Random

import pytest
from hypothesis import settings
from hypothesis.internal.conjecture import providers

SEED = os.environ.get("SEED", "")
_SCALE = float(os.environ.get("N") or 1)


def scaled(count):
    return math.ceil(count * _SCALE)


def dice_for(name):
    """Return a generator whose numbers depend only on the seed and the name."""
    return Random(f"{SEED} {name}")


def drawn(items, count):
    """Return ``count`` of the items, in their order. Adding or removing an item leaves the rank of the others."""
    chosen = sorted(range(len(items)), key=lambda index: dice_for(items[index]).random())[:count]
    return [items[index] for index in sorted(chosen)]


def cases(*, every_submission, release):
    """Run a test several times, each with other ``dice``. The cases of a release have the marker ``search``."""
    later = range(every_submission, every_submission + scaled(release))
    numbers = [*range(every_submission), *(pytest.param(number, marks=pytest.mark.search) for number in later)]
    return pytest.mark.parametrize("dice", numbers, indirect=True)


@pytest.fixture
def dice(request):
    """A generator whose numbers depend only on the seed, and on the name and parameters of the test."""
    return dice_for(request.node.name)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    config.option.hypothesis_seed = SEED or None
    settings.register_profile("tests", derandomize=not SEED, database=None, deadline=None)
    settings.load_profile("tests")
    # Hypothesis also draws constants from all imported local modules, so the examples would depend on which tests a
    # worker ran before. It has no setting for this.
    providers._get_local_constants = lambda: providers._local_constants


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    variables = [f"{name}={shlex.quote(value)}" for name in ("SEED", "N") if (value := os.environ.get(name))]
    if report.failed and (variables or "dice" in item.fixturenames or item.get_closest_marker("search")):
        command = [*variables, ".venv/bin/python -m pytest", shlex.quote(item.nodeid)]
        report.sections.append(("To repeat this case", " ".join(command)))
    return report
