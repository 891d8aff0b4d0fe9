"""What differs between a deployed lab stack and its changed stack file."""

from dataclasses import replace

import pytest

from talos_stacks.lifecycle.rollout.plan import StepKind, UpdateFacts
from talos_stacks.lifecycle.updates.pending import PendingChanges, plan_changes
from talos_stacks.machinery.releases.compatibility import NEXT_TALOS
from talos_stacks.state.deployed import InstalledTalos
from tests.components.changes.support import change_of, edit_node, versions
from tests.versions import CONTRACT, KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_CONTRACT, TALOS

CONTROL_PLANE, WORKER = "lab-controlplane-01", "lab-worker-01"


@pytest.fixture(scope="module")
def unchanged() -> PendingChanges:
    return change_of().pending


def with_images(pending, name, images):
    return replace(pending, state=replace(pending.state, kubernetes={name: images}))


def kinds(pending):
    steps = plan_changes(pending, UpdateFacts()).steps
    return {name: [step.kind for step in node_steps] for name, node_steps in steps.items()}


def test_unchanged_stack_has_nothing_pending(unchanged):
    assert not (unchanged.moves or unchanged.rotations or unchanged.contract or kinds(unchanged))
    for node in unchanged.topology.nodes:
        assert not (unchanged.talos_upgrade(node) or unchanged.updates_kubernetes_resource(node))


def test_what_a_machine_reports_takes_the_place_of_the_state(unchanged):
    node = unchanged.topology.node(WORKER)
    assert unchanged.talos_upgrade(node, InstalledTalos(NEXT_TALOS_PATCH, "")).old.version == NEXT_TALOS_PATCH
    (change,) = unchanged.kubernetes_changes(node, {"kubelet": f"kubelet:{NEXT_KUBERNETES_PATCH}"})
    assert change.component == "kubelet" and change.changes_tag


def test_prerelease_that_a_node_runs_already_is_no_upgrade():
    def use_prerelease(cluster):
        cluster["images"]["default"]["tag"] = f"{TALOS}-rc.1"

    pending = change_of(use_prerelease, talos=f"{TALOS}-rc.1").pending
    assert pending.talos_upgrade(pending.topology.node(WORKER)) is None


def test_other_registry_is_an_upgrade_that_keeps_the_version(unchanged):
    pending = with_images(unchanged, WORKER, {"kubelet": f"mirror.example.net/kubelet:{KUBERNETES}"})
    node = pending.topology.node(WORKER)
    (change,) = pending.kubernetes_changes(node)
    assert not change.changes_tag and not pending.outdated_kubernetes(node)
    assert kinds(pending) == {WORKER: [StepKind.KUBERNETES]}


def test_added_component_is_no_upgrade_but_updates_the_resource(unchanged):
    images = unchanged.state.kubernetes_images_of(CONTROL_PLANE)
    del images["kube-scheduler"]
    pending = with_images(unchanged, CONTROL_PLANE, images)
    node = pending.topology.node(CONTROL_PLANE)
    assert not pending.kubernetes_changes(node) and not kinds(pending)
    assert pending.updates_kubernetes_resource(node)


def test_pinned_image_is_not_outdated():
    pending = change_of(versions(kubernetes=NEXT_KUBERNETES_PATCH)).pending
    node = pending.topology.node(WORKER)
    assert pending.outdated_kubernetes(node) == [KUBERNETES]
    pinned = replace(pending, config_of=lambda node: pending.state.configurations[node.name])
    assert pinned.outdated_kubernetes(node) == []


def test_unknown_config_is_taken_to_have_the_version_of_the_stack_file(unchanged):
    node, upgraded = unchanged.topology.node(WORKER), change_of(versions(kubernetes=NEXT_KUBERNETES_PATCH)).topology
    assert not PendingChanges(unchanged.topology, unchanged.state).updates_kubernetes_resource(node)
    assert PendingChanges(upgraded, unchanged.state).updates_kubernetes_resource(node)


@pytest.mark.parametrize(
    ("deployed", "changes", "raises"),
    [("", False, False), (CONTRACT, False, False), (PREVIOUS_CONTRACT, True, True), (str(NEXT_TALOS), True, False)],
)
def test_only_a_higher_contract_is_a_raise(unchanged, deployed, changes, raises):
    pending = replace(unchanged, state=replace(unchanged.state, contract=deployed))
    assert (pending.contract is not None, pending.raises_contract) == (changes, raises)


def test_plan_moves_only_the_nodes_of_a_bootstrapped_cluster():
    pending = change_of(edit_node(3, address="127.0.10.99")).pending
    assert kinds(pending)[WORKER] == [StepKind.MOVE, StepKind.CONFIG]
    half_created = replace(pending, state=replace(pending.state, is_bootstrapped=False))
    assert StepKind.MOVE not in kinds(half_created).get(WORKER, ())
