"""The model of the Pulumi state."""

from dataclasses import FrozenInstanceError

import pytest
from pulumi.runtime import rpc
from talos_stacks.components.nodes.proxmox.deployed import deployed_vms

from talos_stacks.core import tokens
from talos_stacks.platforms.checks import Access
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState

VM = "proxmoxve:index/vmLegacy:VmLegacy"


def vm(name, memory, **marks):
    urn = f"urn:pulumi:a::b::{tokens.PROXMOX_NODE}${VM}::{name}"
    return {"urn": urn, "type": VM, "outputs": {"memory": memory}, **marks}


FAILED_REPLACEMENTS = [vm("a", 2), vm("a", 1, delete=True), vm("b", 1, pendingReplacement=True)]


def test_queries_differ_in_what_a_failed_replacement_left():
    state = StateIndex(FAILED_REPLACEMENTS)
    assert len(list(state)) == 3
    assert list(state.recorded(VM)) == ["a", "b"]
    assert list(state.existing("VmLegacy")) == list(state.machines) == ["a"]


def test_doctor_counts_only_existing_vms():
    assert Access("a", {}, FAILED_REPLACEMENTS).deployed("proxmoxve", "VmLegacy") == {"a": {"memory": 2}}


def test_superseded_vm_does_not_hide_its_successor():
    assert {name: item.outputs for name, item in deployed_vms(FAILED_REPLACEMENTS).items()} == {"a": {"memory": 2}}


def test_bootstrap_outside_of_the_cluster_component_does_not_count():
    def entry(*types):
        return {"urn": f"urn:pulumi:a::b::{'$'.join(types)}::c", "type": types[-1]}

    assert not DeployedState.of(StateIndex([entry(tokens.CLUSTER), entry(tokens.BOOTSTRAP)])).is_bootstrapped
    inside = [entry(tokens.CLUSTER), entry(tokens.CLUSTER, tokens.BOOTSTRAP)]
    assert DeployedState.of(StateIndex(inside)).is_bootstrapped


@pytest.mark.parametrize(("recorded", "counts"), [("machine_bootstrap", True), (rpc.UNKNOWN, False)])
def test_bootstrap_that_has_failed_with_continue_on_error_does_not_count(recorded, counts):
    entry = {"urn": f"urn:pulumi:a::b::{tokens.BRING_UP}::c", "type": tokens.BRING_UP}
    assert DeployedState.of(StateIndex([entry | {"outputs": {"bootstrap": recorded}}])).is_bootstrapped is counts


def test_deployed_cluster_is_immutable():
    with pytest.raises(FrozenInstanceError):
        DeployedState().is_bootstrapped = True
