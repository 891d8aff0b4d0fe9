"""No ordinary mistake, and no host that leaves or returns, makes a command harm a VM or a disk."""

import pytest

from tests.search.seeds import drawn, scaled
from tests.search.stacks.matrix import vm_combinations
from tests.search.stacks.vm_site import VmSite

pytestmark = pytest.mark.search


@pytest.fixture(scope="module")
def site(request, tmp_path_factory):
    with VmSite(tmp_path_factory.mktemp("site"), request.param).running() as site:
        yield site


@pytest.mark.parametrize(
    ("site", "combination"),
    [pytest.param(it.command.cluster, it, id=str(it)) for it in drawn(vm_combinations(), scaled(8))],
    indirect=["site"],
)
def test_mistake_harms_no_vm_that_was_not_named(site, combination):
    combination.run(site)
