"""A name that users rely on may be added, and is never removed."""

import pytest

from tests.compatibility import template_variables
from tests.compatibility.pins import pinned
from tests.compatibility.surface import SURFACES


@pytest.mark.parametrize("kind", SURFACES)
def test_pinned_names_exist_and_new_ones_are_pinned(kind):
    current = set(SURFACES[kind]())
    assert pinned(kind) - current == set(), "keep the old name beside the new one"
    assert current - pinned(kind) == set(), "pin the new names with `make golden`"


def test_pinned_template_variables_are_readable():
    assert [path for path in sorted(pinned("template_variables")) if not template_variables.is_readable(path)] == []


def test_new_template_variables_are_pinned():
    assert set(template_variables.variables()) - pinned("template_variables") == set(), "run `make golden`"
