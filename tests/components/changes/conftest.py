"""Fixtures for the tests of the change rules."""

import shutil
from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange

from tests.components.changes.support import PLATFORM, ROOT, deployed_resources, read_state


@pytest.fixture
def patches(tmp_path):
    """A copy of the project's patches."""
    return shutil.copytree(ROOT / "patches", tmp_path / "patches")


@pytest.fixture(scope="session")
def between(tmp_path_factory):
    """A function that returns the change from one ``Small`` stack to another, with other fields in the state."""
    plans = {}

    def plan(stack):
        if stack.identity not in plans:
            plans[stack.identity] = stack.plan(tmp_path_factory.mktemp("project"))
        return plans[stack.identity]

    def between(old, new, *, platform=PLATFORM, **state):
        return StackChange(replace(read_state(deployed_resources(plan(old))), **state), plan(new), platform)

    return between
