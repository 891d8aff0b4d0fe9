"""On every platform, an update replaces a VM whose creation failed, and lifts the protection of a retiring VM."""

from unittest.mock import patch

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.nodes import check_retiring_nodes
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.machineconfig import make_plan
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology.platforms import PROVIDERS
from tests.components.changes.support import PLATFORM, ROOT
from tests.components.mocked import requests
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.plugin import StepError
from tests.components.platforms.sites import KINDS, SECRETS, Site
from tests.components.stored_state import reading
from tests.e2e.support.limits import room_for
from tests.e2e.support.small import small_cluster
from tests.state_entries import creation_error, machines_by_node, resource_kind

pytestmark = pytest.mark.slow

MACHINE_TYPES = {"openstack": "Instance", "proxmox": "VmLegacy", "scaleway": "Server"}


@pytest.fixture(scope="module", params=KINDS)
def failed(request, tmp_path_factory):
    """A stack in which the creation of one of its two VMs has failed."""
    folder = tmp_path_factory.mktemp(request.param)
    stack = Deployment(Site(request.param, folder))
    with room_for(1, folder), pytest.raises(StepError):
        stack.up(small_cluster(request.param))
    return stack


def machines(stack):
    return machines_by_node(stack.state.values())


def failed_machine(stack):
    (name,) = (name for name, machine in machines(stack).items() if creation_error(machine))
    return name


def test_next_update_replaces_only_the_failed_vm(failed, tmp_path):
    stack, name, cluster = failed.copy(tmp_path), failed_machine(failed), small_cluster(failed.site.kind)
    steps = stack.up(cluster)
    assert [step for step in steps if step.operation != "create"] == [
        Step("replace", resource_kind(machines(stack)[name]), name)
    ]
    assert not any(map(creation_error, stack.state.values())) and stack.preview(cluster) == []


def test_failed_vm_is_still_repaired_after_a_refresh(failed, tmp_path):
    stack, name, cluster = failed.copy(tmp_path), failed_machine(failed), small_cluster(failed.site.kind)
    stack.refresh()
    # A stopped VM only needs a start. A server in the state ERROR cannot be started.
    repair = "replace" if stack.site.kind == "openstack" else "update"
    steps = stack.up(cluster)
    assert [step for step in steps if step.operation != "create"] == [
        Step(repair, MACHINE_TYPES[stack.site.kind], name)
    ]
    stack.refresh()
    assert stack.preview(cluster) == []


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("is_protected", [True, False])
def test_retiring_vm_is_registered_only_to_lift_its_protection(kind, is_protected):
    cluster, key = small_cluster(kind), (MACHINE_TYPES[kind], "old")
    cluster["nodes"].append({**cluster["nodes"][0], "name": "old", "address": "10.30.0.112", "retire": True})
    cluster["endpoint"] = "https://k8s.example.net:6443"
    node, vm = f"urn:pulumi:small::talos-stacks::talos-stacks:{kind}:Node", PROVIDERS[kind].machine_type
    state = [{"urn": f"{node}${vm}::old", "type": vm, "parent": f"{node}::old", "protect": is_protected, "inputs": {}}]
    with patch.object(StateReader, "read_during", reading(state)):
        resources = requests(cluster, secrets=SECRETS, preview=True)
    assert (key in resources) is is_protected and ("Membership", "old") not in resources
    if is_protected:
        assert not resources[key].protect and "*" in resources[key].ignoreChanges


def test_imported_vm_without_a_membership_cannot_retire():
    cluster = small_cluster("proxmox")
    worker = cluster["nodes"][1] | {"adopt": True, "vmId": 222, "retire": True}
    plan = make_plan(cluster | {"nodes": [cluster["nodes"][0], worker]}, patches=ROOT / "patches")
    state = DeployedState(machines={worker["name"]})
    assert list(check_retiring_nodes(StackChange(state, plan, PLATFORM, None))) == []  # it has left the cluster
    state = DeployedState(machines={worker["name"]}, protected_machines={worker["name"]})
    (error,) = check_retiring_nodes(StackChange(state, plan, PLATFORM, None))
    assert "the state has no Membership resource" in str(error)
