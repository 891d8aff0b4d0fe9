"""No ordinary mistake, and no host that leaves or returns, makes a command harm a VM or a disk."""

import pytest

from tests.careless.matrix import vm_combinations
from tests.careless.vms.clusters import MEMBERS, PAIR
from tests.careless.vms.site import VmSite

pytestmark = pytest.mark.stack

COMBINATIONS = {str(combination): combination for combination in vm_combinations()}


def on(cluster):
    return [name for name, combination in COMBINATIONS.items() if combination.command.cluster is cluster]


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    with VmSite(tmp_path_factory.mktemp("careless"), PAIR).running() as site:
        yield site


@pytest.fixture(scope="module")
def members(tmp_path_factory):
    with VmSite(tmp_path_factory.mktemp("careless"), MEMBERS).running() as site:
        yield site


def judge(site, name):
    if faults := COMBINATIONS[name].run(site):
        pytest.fail(faults, pytrace=False)


def test_sample(pair):
    judge(pair, "unchanged+id_reused_before_refresh")


@pytest.mark.search
@pytest.mark.parametrize("name", on(PAIR))
def test_with_a_worker(pair, name):
    judge(pair, name)


@pytest.mark.search
@pytest.mark.parametrize("name", on(MEMBERS))
def test_with_etcd_members(members, name):
    judge(members, name)
