"""A name that users have stored is never removed, and no command or JSON key changes unnoticed."""

import pytest

from talos_stacks.machineconfig.templates.allowed_syntax import allowed_names
from talos_stacks.topology import Disk
from tests.compatibility import template_variables
from tests.compatibility.pins import pinned
from tests.compatibility.surface import SNAPSHOTS, STORED

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("kind", SNAPSHOTS)
def test_names_match_their_snapshot(kind):
    assert set(SNAPSHOTS[kind]()) == pinned(kind), "run `make golden`; a removed name needs a step in the changelog"


@pytest.mark.parametrize("kind", STORED)
def test_pinned_names_exist_and_new_ones_are_pinned(kind):
    current = set(STORED[kind]())
    assert pinned(kind) - current == set(), "keep the old name beside the new one"
    assert current - pinned(kind) == set(), "pin the new names with `make golden`"


def test_pinned_template_variables_are_readable():
    assert [path for path in sorted(pinned("template_variables")) if not template_variables.is_readable(path)] == []


def test_new_template_variables_are_pinned():
    assert set(template_variables.variables()) - pinned("template_variables") == set(), "run `make golden`"


def test_new_key_is_a_template_variable_and_a_new_property_is_not():
    class Extended(Disk):
        __module__ = Disk.__module__
        new_key: int = 0
        new_property = property(lambda self: 0)

    assert allowed_names(Extended) - allowed_names(Disk) == {"new_key"}
