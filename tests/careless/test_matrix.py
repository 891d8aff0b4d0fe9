"""No ordinary mistake makes a command erase or change anything but what the operator has named and confirmed."""

import pytest

from tests.careless.matrix import all_combinations, sample
from tests.careless.site import Site
from tests.e2e.support.rehearsal import ENVIRONMENT

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("careless"))
    with pytest.MonkeyPatch.context() as patch:
        for name, value in {**ENVIRONMENT, "LAB_SPEED": "100"}.items():
            patch.setenv(name, value)
        try:
            site.deploy()
            yield site
        finally:
            site.lab.down()


@pytest.mark.parametrize("combination", sample(), ids=str)
def test_sample(site, combination):
    if faults := combination.run(site):
        pytest.fail(faults, pytrace=False)


@pytest.mark.exhaustive
@pytest.mark.parametrize("combination", all_combinations(), ids=str)
def test_all(site, combination):
    if faults := combination.run(site):
        pytest.fail(faults, pytrace=False)
