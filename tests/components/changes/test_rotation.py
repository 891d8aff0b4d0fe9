"""Changing the counters in ``secrets.rotations``."""

from dataclasses import replace

import pytest

from tests.components.changes.small_stacks import Small
from tests.components.changes.support import change_of, combined, errors, lab_plan, notes, unchanged, versions, without
from tests.versions import CONTRACT_1_14, CONTRACT_1_15


def rotation(counters, *, generated=None, completed=None, edit=unchanged, **options):
    """Return the change to these counters. By default, all ``generated`` secrets have reached all nodes."""
    secrets = {"generate": True, **({"rotations": counters} if counters else {})}
    change = change_of(combined(edit, lambda cluster: cluster.update(secrets=secrets)), **options)
    started = generated or {}
    completed = started if completed is None else completed
    return replace(change, state=replace(change.state, started_rotations=started, completed_rotations=completed))


def test_ca_rotation_note_includes_the_follow_up():
    change = rotation({"kubernetes": 1})
    (note,) = notes(change)
    assert errors(change) == []
    assert note.startswith(
        "the Kubernetes CA is rotated on 5 nodes before any other change: all nodes trust the new CA"
    )
    assert "No node reboots" in note and "pods that have the old CA are restarted" in note


def test_token_rotation_note_includes_the_follow_up():
    change = rotation({"token": 1})
    (note,) = notes(change)
    assert errors(change) == []
    assert note.startswith(
        "the bootstrap token is rotated on 5 nodes before any other change: the new token is created in Kubernetes"
    )
    assert "No node can join with the old token" in note


def test_interrupted_rotation_is_noted_until_it_completes():
    assert len(notes(rotation({"talos": 1}, generated={"talos": 1}, completed={}))) == 1
    completed = rotation({"talos": 1}, generated={"talos": 1})
    assert (errors(completed), notes(completed)) == ([], [])


@pytest.mark.parametrize(
    ("counters", "message"),
    [
        ({"talos": 1}, "secrets.rotations.talos: 1 is below the rotation count of the Talos CA (2)"),
        ({}, "secrets.rotations.talos: is below the rotation count of the Talos CA (2)"),
        ({"talos": 4}, "secrets.rotations.talos: 4 asks for more than one rotation"),
    ],
    ids=["decreased", "removed", "skipped"],
)
def test_counter_that_decreases_or_skips_is_rejected(counters, message):
    (error,) = errors(rotation(counters, generated={"talos": 2}))
    assert error.startswith(message)


def test_counter_cannot_change_in_a_partly_created_cluster():
    (error,) = errors(rotation({"talos": 1}, bootstrapped=False))
    assert "cannot be applied yet: nodes are configured, but the cluster is not bootstrapped" in error
    (error,) = errors(rotation({}, generated={"talos": 1}, bootstrapped=False))
    assert "a rotation cannot be undone; set it to 1, or 2 to rotate again" in error


def test_etcd_ca_is_rotated_on_the_control_planes_of_contract_1_15():
    change = rotation({"etcd": 1}, start=CONTRACT_1_15)
    (note,) = notes(change)
    assert errors(change) == []
    assert note.startswith("the etcd CA is rotated on 3 nodes before") and "restart twice on each" in note


@pytest.mark.parametrize(
    ("talos", "edit", "steps"),
    [
        ("v1.14.9", unchanged, "upgrade all nodes to Talos v1.15, then raise the contract to v1.15 with"),
        ("v1.15.0", unchanged, "raise the contract to v1.15 with `talos-stacks raise-contract`"),
        ("v1.15.0", versions(contract="v1.15"), "raise the contract to v1.15"),
    ],
    ids=["older Talos", "older contract", "raise in the same update"],
)
def test_etcd_ca_of_an_older_cluster_is_rejected_with_the_steps(talos, edit, steps):
    found = errors(rotation({"etcd": 1}, edit=edit, start=CONTRACT_1_14 | {"talos": talos}))
    (error,) = (error for error in found if error.startswith("secrets.rotations.etcd: 1 needs etcd to trust two CAs"))
    assert f"keep it at 0 for now, and {steps}" in error


def test_etcd_ca_of_two_control_planes_needs_the_accepted_loss_of_quorum_unless_it_has_begun():
    two = without(lab_plan(start=CONTRACT_1_15).topology.controlplanes[-1].name)
    accepted = combined(two, lambda cluster: cluster.update(rollout={"acceptQuorumLoss": True}))
    options = {"start": CONTRACT_1_15, "deployed": lab_plan(two, start=CONTRACT_1_15)}
    (error,) = errors(rotation({"etcd": 1}, edit=two, **options))
    assert "etcd would lose quorum" in error and "rollout.acceptQuorumLoss" in error
    assert errors(rotation({"etcd": 1}, edit=accepted, **options)) == []
    assert errors(rotation({"etcd": 1}, generated={"etcd": 1}, completed={}, edit=two, **options)) == []


def test_new_cluster_may_start_with_any_counter(between):
    stack = Small(keys={"secrets.rotations": {"talos": 2}})
    assert errors(between(stack, stack, nodes={}, memberships=frozenset(), is_bootstrapped=False)) == []
