"""The steps of an update that get an etcd snapshot, or the warning that there is none."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.operations import irreversible_steps

from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, ETCD
from talos_stacks.state.deployed import DeployedState
from tests.components.changes.support import PLATFORM, change_of, edit_node, unchanged, versions
from tests.documents import document
from tests.topology.stacks import valid
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_CONTRACT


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
