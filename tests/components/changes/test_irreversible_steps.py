"""The steps of an update that get an etcd snapshot, or the warning that there is none."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.operations import ClusterUrns, irreversible_steps, pending_operations

from talos_stacks.core import tokens
from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, ETCD
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from tests.components.changes.small_stacks import HOLD, RETIRE, THREE, Small
from tests.components.changes.support import PARENT, PLATFORM, change_of, edit_node, unchanged, versions
from tests.documents import document
from tests.topology.stacks import valid
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_CONTRACT


@pytest.mark.parametrize(
    ("edit", "state", "steps"),
    [
        (unchanged, {}, []),
        (edit_node(4, retire=True), {}, []),
        (versions(kubernetes=NEXT_KUBERNETES_PATCH), {"bootstrapped": False}, []),
        (
            versions(talos=NEXT_TALOS_PATCH, kubernetes=NEXT_KUBERNETES_PATCH),
            {},
            ["Talos upgrade", "Kubernetes upgrade"],
        ),
        (edit_node(2, retire=True), {}, ["removal of lab-controlplane-03"]),
        (lambda cluster: cluster.update(secrets={"rotations": {"talos": 1}}), {}, ["rotation of the Talos CA"]),
        (lambda cluster: cluster.update(apiServer={"encryption": "none"}), {}, ["change of the encryption at rest"]),
        (unchanged, {"contract": PREVIOUS_CONTRACT}, ["contract raise"]),
    ],
)
def test_steps_follow_from_the_stack_file(edit, state, steps):
    assert irreversible_steps(change_of(edit, **state), ()) == steps


def test_patch_release_of_etcd_is_a_step(patches):
    image = f"registry.k8s.io/etcd:{ETCD[DEFAULT_TALOS.contract]}.12"
    (patches / "controlplane/70-etcd.yaml").write_text(document("EtcdMemberConfig", image=image))
    assert irreversible_steps(change_of(patches=patches), ()) == ["change of the etcd version"]


def test_replacement_is_a_step_only_for_a_control_plane_that_has_data():
    change = change_of()
    change = replace(change, state=replace(change.state, reset_nodes={"lab-controlplane-02"}))
    replaced = ("lab-controlplane-01", "lab-controlplane-02", "lab-worker-01")
    assert irreversible_steps(change, replaced) == ["replacement of lab-controlplane-01"]


def test_migration_is_a_step_before_the_stack_has_a_state(tmp_path):
    plan = make_plan(valid("kubeadm"), patches=tmp_path)
    assert irreversible_steps(StackChange(DeployedState(), plan, PLATFORM), ()) == ["migration"]


UPGRADES = {"versions.talos": NEXT_TALOS_PATCH, "versions.kubernetes": NEXT_KUBERNETES_PATCH}
MIRRORED = {"kubernetes": {"cp1": {"kube-apiserver": f"mirror.example.net/kube-apiserver:{KUBERNETES}"}}}
CLUSTER = f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}::small"


@pytest.mark.parametrize(
    ("old", "new", "state"),
    [
        (Small(THREE), Small(THREE, cp3=RETIRE), {"memberships": {"cp1", "cp2", "w1"}}),
        (Small(), Small(keys={"versions.talos": NEXT_TALOS_PATCH}, cp1=HOLD), {}),
        (Small(), Small(keys=UPGRADES), {"replaced_nodes": {"cp1"}}),
        (Small(), Small(), MIRRORED),
    ],
    ids=["retired", "held", "erased", "other registry"],
)
def test_change_that_reaches_no_data_of_etcd_is_no_step(between, old, new, state):
    assert irreversible_steps(between(old, new, **state), ()) == []


@pytest.mark.parametrize(
    ("new", "state", "descriptions"),
    [
        (Small(keys={"versions.talos": NEXT_TALOS_PATCH}, w1=HOLD), {}, ["the Talos upgrade of cp1"]),
        (Small(), MIRRORED, []),
        (Small("cp1 w1 w2"), {}, ["the addition of w2"]),
    ],
    ids=["held", "other registry", "new"],
)
def test_operations_are_only_those_that_the_update_makes(between, new, state, descriptions):
    operations = pending_operations(
        between(Small(), new, **state), ClusterUrns(CLUSTER, StateIndex(), "bare-metal"), ()
    )
    assert [operation.description for operation in operations] == descriptions


def test_port_of_a_machine_belongs_to_its_node():
    ports = [
        {
            "urn": f"{CLUSTER}-port-{name}",
            "type": "port",
            "parent": f"urn:pulumi:lab::p::talos-stacks:openstack:Node::{name}",
        }
        for name in ("w1", "w2")
    ]
    urns = ClusterUrns(CLUSTER, StateIndex(ports), "openstack").of_node("w1")
    assert [port["urn"] in urns for port in ports] == [True, False]


@pytest.mark.parametrize(
    ("new", "replaced", "needs_other_nodes"),
    [(Small(), ["w1"], True), (Small(w1=RETIRE), [], True), (Small("cp1 w1 w2"), [], False)],
    ids=["replacement", "removal", "addition"],
)
def test_erasure_needs_all_resources_and_an_addition_only_the_shared_ones(between, new, replaced, needs_other_nodes):
    change = between(Small(), new)
    (operation,) = pending_operations(change, ClusterUrns(CLUSTER, change.state.resources, "bare-metal"), replaced)
    assert f"{PARENT}${tokens.KUBECONFIG}::kubeconfig" in operation.needs
    assert (f"{PARENT}${tokens.CONFIGURATION_APPLY}::cp1" in operation.needs) is needs_other_nodes
