"""Which pending changes can share an update with a rebuild, and that the two updates for the others are accepted."""

import re
from dataclasses import replace

import pytest
from talos_stacks.components.changes.quorum import check_rebuilds
from talos_stacks.components.update.secrets_rotation import _node_inputs

from talos_stacks.state.update_records import BegunUpdate, Targets
from tests.components.changes.small_stacks import Small, assert_reports, waivers
from tests.components.changes.support import (
    change_of,
    combined,
    edit_node,
    errors,
    lab_plan,
    unchanged,
    versions,
    without,
)
from tests.documents import document
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_KUBERNETES

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = "lab-controlplane-03", "lab-worker-02"
NEW_ADDRESS = "127.0.10.99"


def rejections(change, name):
    return [*errors(change), *map(str, check_rebuilds(change, [], [name]))]


def kubernetes(value):
    return change_of(versions(kubernetes=value), deployed=lab_plan(versions(kubernetes=PREVIOUS_KUBERNETES)))


def rotation(value):
    return change_of(lambda cluster: cluster.update(secrets={"generate": True, "rotations": {"talos": int(value)}}))


def move(value):
    return change_of(edit_node(3, address=value))


@pytest.mark.parametrize("edit", [unchanged, versions(talos=NEXT_TALOS_PATCH, kubernetes=NEXT_KUBERNETES_PATCH)])
def test_patch_releases_share_an_update_with_a_rebuild(edit):
    assert rejections(change_of(edit), CONTROL_PLANE) == []


@pytest.mark.parametrize(
    ("change", "value", "name"),
    [
        (kubernetes, KUBERNETES, CONTROL_PLANE),
        (rotation, "1", WORKER),
        (move, NEW_ADDRESS, CONTROL_PLANE),
        (move, NEW_ADDRESS, "lab-worker-01"),
    ],
)
def test_rejection_names_two_updates_that_are_accepted(change, value, name):
    (error,) = rejections(change(value), name)
    first, second = re.search(r"set it to (\S+) and run `up`, then set it to (\S+) and run `up` again", error).groups()
    assert rejections(change(first), name) == []
    assert errors(change(second)) == [] and second == value


def test_only_a_control_plane_keeps_a_minor_upgrade_out_of_its_replacement():
    change = kubernetes(KUBERNETES)
    assert rejections(change, WORKER) == []
    (error,) = check_rebuilds(change, [CONTROL_PLANE], [])
    assert f"cannot share an update with the replacement of {CONTROL_PLANE}" in str(error)


def test_third_control_plane_joins_before_a_minor_upgrade():
    two = lab_plan(combined(versions(kubernetes=PREVIOUS_KUBERNETES), without(CONTROL_PLANE)))
    (error,) = map(str, check_rebuilds(change_of(deployed=two), [], []))
    assert f"cannot share an update with the addition of {CONTROL_PLANE}" in error
    assert f"set it to {PREVIOUS_KUBERNETES} and run `up`, then set it to {KUBERNETES}" in error
    assert not list(check_rebuilds(change_of(versions(kubernetes=PREVIOUS_KUBERNETES), deployed=two), [], []))


def test_fourth_or_renamed_control_plane_shares_an_update_with_a_minor_upgrade():
    def add_fourth(cluster):
        cluster["nodes"].append(cluster["nodes"][2] | {"name": "fourth", "address": NEW_ADDRESS})

    three = lab_plan(versions(kubernetes=PREVIOUS_KUBERNETES))
    for edit in (add_fourth, edit_node(2, name="renamed")):
        assert not list(check_rebuilds(change_of(edit, deployed=three), [], []))


def upgrade_has_begun():
    change = kubernetes(KUBERNETES)
    name = "lab-controlplane-01"
    images = change.state.kubernetes_images_of(name) | {
        "kube-apiserver": f"registry.k8s.io/kube-apiserver:{KUBERNETES}"
    }
    return change, {"kubernetes": {name: images}}


def rotation_has_begun():
    return rotation("1"), {"started_rotations": {"talos": 1}}


def move_has_begun():
    return move(NEW_ADDRESS), {"begun": BegunUpdate({"lab-worker-01": Targets(addresses=[NEW_ADDRESS])})}


@pytest.mark.parametrize("unfinished", [upgrade_has_begun, rotation_has_begun, move_has_begun])
def test_change_that_has_begun_never_blocks_a_rebuild(unfinished):
    change, progress = unfinished()
    assert rejections(replace(change, state=replace(change.state, **progress)), CONTROL_PLANE) == []


def test_unfinished_rotation_may_skip_only_the_rebuilt_node():
    change = rotation("1")
    inputs = _node_inputs(change.topology, change.state, [WORKER])
    assert [node["node"] for node in (*inputs["controlPlanes"], *inputs["workers"]) if node["leaves"]] == [WORKER]


@pytest.mark.parametrize(
    ("begun", "rebuilt", "error"),
    [("10.30.0.29", "w1", "moves w1"), ("10.30.0.28", "cp1", "moves w1"), ("10.30.0.29", "cp1", "")],
)
def test_only_a_begun_move_of_another_node_goes_on_beside_a_rebuild(between, begun, rebuilt, error):
    begun = BegunUpdate({"w1": Targets(addresses=[begun])})
    change = between(Small(), Small(w1={"address": "10.30.0.29"}), begun=begun)
    assert_reports(check_rebuilds(change, [], [rebuilt]), error)


def test_new_machine_of_the_program_counts_as_a_rebuild_once_the_cluster_runs(between):
    change = between(Small(), Small(keys={"secrets.rotations": {"talos": 1}}), new_machines={"w1"})
    assert_reports(check_rebuilds(change, [], []), "cannot share an update with the rebuild of w1")
    assert_reports(check_rebuilds(replace(change, state=replace(change.state, is_bootstrapped=False)), [], []))


@pytest.mark.parametrize("deployed", [["w1"], []], ids=["pinned kubelet", "no node"])
def test_control_plane_rejoins_if_no_deployed_node_is_upgraded(between, deployed):
    kubelet = document("KubeletConfig", image=f"ghcr.io/siderolabs/kubelet:{PREVIOUS_KUBERNETES}")
    pinned = Small(keys=waivers("topology-owned"), patches={"worker/70-kubelet.yaml": kubelet})
    nodes = between(pinned, pinned).state.nodes
    change = between(pinned, pinned, nodes={name: nodes[name] for name in deployed})
    assert_reports(check_rebuilds(change, [], ["cp1"]))
