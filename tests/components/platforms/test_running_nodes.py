"""An update erases no running node that the state has as reset, as no etcd member, or as never configured."""

from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.update import running_nodes

from talos_stacks.state.update_records import BegunUpdate, Targets
from tests.advice.reading import replaced_urns
from tests.components.platforms.engine import Step
from tests.components.platforms.running import WORKER, cluster, erased
from tests.components.platforms.running import first_updates as first_updates
from tests.components.platforms.running import running as running
from tests.components.platforms.running import without_nodes as without_nodes
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def answers(monkeypatch):
    """Whether the nodes answer with the cluster's certificate, in the preview of an `up`."""
    monkeypatch.setattr(running_nodes, "is_part_of_update", lambda: True)
    monkeypatch.setattr(running_nodes, "is_configured", probe := AsyncMock(return_value=True))
    return probe


def bare_metal(**worker):
    topology = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": False}
    topology["endpoint"] = "https://k8s.example.net:6443"
    topology["nodes"][1] |= worker
    return topology


def without_config(stack):
    """Leave the worker's Membership alone in the state, as an interrupted join or a failed removal does."""
    dropped = [stack.resource(kind, WORKER) for kind in ("ConfigurationApply", "Release")]
    stack.applied = [entry for entry in stack.applied if entry not in dropped]
    for entry in dropped:
        del stack.state[entry["urn"]]
    return stack


def error_of(stack, topology):
    with pytest.raises(pulumi.RunError, match="nothing was changed") as caught:
        stack.preview(topology)
    assert stack.steps == []
    return str(caught.value)


def test_no_node_is_asked_if_the_state_has_all_as_joined(running, answers):
    assert running("bare-metal", bare_metal()).preview(bare_metal()) == [] and not answers.called


def test_node_that_is_back_after_a_reset_is_erased_only_by_its_name(running, answers):
    stack = running("bare-metal", bare_metal())
    membership = stack.resource("Membership", WORKER)
    membership["outputs"]["stage"] = "maintenance"
    assert "the state has it as reset" in error_of(stack, bare_metal())
    stack.preview(bare_metal(), [membership["urn"]])
    stack.preview(bare_metal(retire=True))
    answers.return_value = False
    stack.preview(bare_metal())


def test_control_plane_that_etcd_has_removed_is_erased_only_by_its_name(running):
    stack = running("bare-metal", bare_metal())
    stack.resource("Membership", "small-controlplane")["outputs"]["etcd"] = "removed"
    message = error_of(stack, bare_metal())
    assert "talos-stacks etcd rejoin small-controlplane" in message
    stack.preview(bare_metal(), replaced_urns(message, stack.state.values()))


@pytest.mark.parametrize(
    ("topology", "problem"),
    [
        (bare_metal(address="10.30.0.122"), "new address or role"),
        (bare_metal(role="controlplane"), "new address or role"),
        (bare_metal(name="other", address="10.30.0.122"), "is missing from the stack file"),
    ],
    ids=["address", "role", "entry"],
)
def test_node_without_a_stored_config_can_be_corrected_unless_it_runs(running, answers, topology, problem):
    stack = without_config(running("bare-metal", bare_metal()))
    assert problem in error_of(stack, topology)
    answers.return_value = False
    stack.preview(topology)


def test_vm_without_a_stored_config_can_be_corrected_unless_it_runs(running, answers):
    stack, topology = without_config(running("proxmox")), cluster("proxmox", bios="seabios")
    urns = replaced_urns(error_of(stack, topology), stack.state.values())
    assert erased(stack.preview(topology, urns)) == {Step("replace", "VmLegacy", WORKER)}
    answers.return_value = False
    assert erased(stack.preview(topology)) == {Step("replace", "VmLegacy", WORKER)}


@pytest.mark.parametrize(
    ("worker", "problem"),
    [({"bootVolume": None}, "would replace the VM"), ({"volumes": None}, "has no entry for the volume")],
)
def test_silent_node_keeps_its_data_after_a_failed_retirement(running, monkeypatch, worker, problem):
    begun = BegunUpdate({WORKER: Targets(is_leaving=True)})
    stack = without_config(running("openstack"))
    monkeypatch.setattr(BegunUpdate, "of", lambda _: begun)
    assert problem in error_of(stack, cluster("openstack", **worker))
