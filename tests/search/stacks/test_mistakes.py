"""No ordinary mistake makes a command erase or change anything but what the operator has named and confirmed."""

import pytest

from tests.search.seeds import drawn, scaled
from tests.search.stacks.matrix import all_combinations
from tests.search.stacks.site import Site

pytestmark = pytest.mark.search


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with Site(tmp_path_factory.mktemp("site")).running() as site:
        yield site


@pytest.mark.parametrize("combination", drawn(all_combinations(), scaled(40)), ids=str)
def test_mistake_harms_nothing_that_was_not_named(site, combination):
    combination.run(site)
