"""Which VMs and volumes count as holding data, although the state has no config of their node."""

from unittest.mock import Mock

import pytest
from talos_stacks.components.nodes.guarded_data import GuardedData

from talos_stacks.core import tokens
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.update_records import BegunUpdate
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.state.entries import resource

WORKER = "small-worker"
NODE = resource(tokens.OPENSTACK_NODE, WORKER)
PARTS = {WORKER: tokens.OPENSTACK_SERVER, f"{WORKER}-data": "openstack:blockstorage/volume:Volume"}
IMPORTED = {"importID": "1"}
HALF_REMOVED = DeployedState(memberships={WORKER}, begun=BegunUpdate({WORKER: Mock(is_leaving=True)}))


def guarded(marks, deployed, kind="openstack", given_up=()):
    parts = [resource(token, name, NODE["type"], id=name, **marks) for name, token in PARTS.items()]
    state = [NODE, *(part | {"parent": NODE["urn"]} for part in parts)]
    return GuardedData(Mock(detaches_volumes=True), load(small_cluster(kind)), state, deployed, given_up)


@pytest.mark.parametrize(
    ("marks", "deployed", "is_guarded"),
    [
        pytest.param({}, DeployedState(), False, id="never configured"),
        pytest.param(IMPORTED, DeployedState(), True, id="imported"),
        pytest.param({}, HALF_REMOVED, True, id="failed removal"),
        pytest.param(IMPORTED | {"retainOnDelete": True}, DeployedState(), False, id="retained"),
        pytest.param(IMPORTED | {"delete": True}, DeployedState(), False, id="superseded"),
    ],
)
def test_vm_and_volume_are_guarded_if_they_may_have_data(marks, deployed, is_guarded):
    assert [item.name for item in guarded(marks, deployed).resources] == [*PARTS] * is_guarded


def test_vm_that_is_given_up_is_not_guarded():
    assert WORKER not in [item.name for item in guarded(IMPORTED, DeployedState(), given_up=[WORKER]).resources]


def test_vms_of_another_provider_are_not_deleted():
    (error,) = guarded(IMPORTED, DeployedState(), "proxmox").check_stack_file()
    assert f"would delete the VMs of {WORKER} with all their data" in str(error)
