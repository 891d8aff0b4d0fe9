"""No ordinary mistake makes a command erase or change anything but what the operator has named and confirmed."""

import pytest

from tests.careless.matrix import all_combinations, sample
from tests.careless.site import Site

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with Site(tmp_path_factory.mktemp("careless")).running() as site:
        yield site


@pytest.mark.parametrize("combination", sample(), ids=str)
def test_sample(site, combination):
    if faults := combination.run(site):
        pytest.fail(faults, pytrace=False)


@pytest.mark.search
@pytest.mark.parametrize("combination", all_combinations(), ids=str)
def test_all(site, combination):
    if faults := combination.run(site):
        pytest.fail(faults, pytrace=False)
