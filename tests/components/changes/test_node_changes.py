"""Removing and renaming nodes, and changing their role."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.nodes import check_missing_nodes, describe_removals, describe_replacement

from talos_stacks.topology import load
from tests.components.changes.small_stacks import RETIRE, THREE, Small, assert_reports
from tests.components.changes.support import (
    PLATFORM,
    VirtualPlatform,
    after,
    change_of,
    combined,
    deployed_resources,
    edit_node,
    errors,
    errors_for,
    lab_plan,
    notes,
    notes_for,
    read_state,
    waive,
    warnings,
    without,
)
from tests.e2e.support.small import small_cluster


@pytest.mark.parametrize(
    ("edit", "message"),
    [
        (
            without("lab-controlplane-02"),
            "nodes: lab-controlplane-02 (127.0.10.12) is missing, but is one of the 3 control planes",
        ),
        (
            without("lab-controlplane-01", "lab-controlplane-02"),
            "nodes: lab-controlplane-01 (127.0.10.11) and lab-controlplane-02 (127.0.10.12) are missing",
        ),
        (
            edit_node(0, name="lab-controlplane-09"),
            "nodes: lab-controlplane-01 (127.0.10.11) is missing, and lab-controlplane-09 has its address, but a"
            " control plane cannot be renamed",
        ),
        (edit_node(1, name="lab-controlplane-2x"), "nodes: lab-controlplane-02 (127.0.10.12) is missing"),
        (
            without("lab-worker-01"),
            "nodes: lab-worker-01 (127.0.10.21) is missing, but is a worker of this cluster; restore its entry; to"
            " retire it, set `retire: true` there and run `up`",
        ),
        (
            combined(
                without("lab-worker-01", "lab-worker-02"),
                lambda cluster: cluster.update(allowSchedulingOnControlPlanes=True),
            ),
            "nodes: lab-worker-01 (127.0.10.21) and lab-worker-02 (127.0.10.22) are missing, but are workers of this",
        ),
        (
            edit_node(2, role="worker"),
            "nodes[2].role: worker is not the role that lab-controlplane-03 was installed with (controlplane",
        ),
        (
            edit_node(3, role="controlplane"),
            "nodes[3].role: controlplane is not the role that lab-worker-01 was installed with (worker)",
        ),
    ],
)
def test_unsupported_node_change_is_rejected_with_path_and_value(edit, message):
    (error,) = errors_for(edit)
    assert error.startswith(message)


def test_missing_nodes_are_sorted_by_name():
    state = read_state(deployed_resources(lab_plan())[::-1])
    (error,) = errors(StackChange(state, lab_plan(without("lab-controlplane-02", "lab-controlplane-01")), PLATFORM))
    assert error.startswith(
        "nodes: lab-controlplane-01 (127.0.10.11) and lab-controlplane-02 (127.0.10.12) are missing"
    )


def test_retiring_worker_note_lists_the_steps_in_order():
    assert notes_for(edit_node(3, retire=True)) == [
        "lab-worker-01 (127.0.10.21) is removed at the end of the update: it is drained (up to 300 s), the machine is"
        " reset, its Node is deleted; it is yours"
    ]


def test_retiring_control_plane_is_listed_last_with_the_quorum():
    worker, control_plane = notes_for(combined(edit_node(1, retire=True), edit_node(4, retire=True)))
    assert worker.startswith("lab-worker-02 (127.0.10.22) is removed")
    assert control_plane.startswith(
        "lab-controlplane-02 (127.0.10.12) is removed at the end of the update: it is drained"
    )
    assert "it leaves etcd (control planes left in the stack: 2, quorum: 2), the machine is reset" in control_plane


def test_replacement_is_described_as_removal_and_rejoin():
    topology = lab_plan().topology
    assert describe_replacement(topology, "lab-controlplane-02") == (
        "lab-controlplane-02 (127.0.10.12) is removed, and rejoins as a new machine: it is drained (up to 300 s), it"
        " leaves etcd (control planes left in the stack: 2, quorum: 2), the machine is reset, its Node is deleted;"
        " a dead machine is removed through the other nodes, without a drain or a reset"
    )
    assert "etcd" not in describe_replacement(topology, "lab-worker-01")
    single = load(small_cluster("bare-metal"))
    assert "the update fails before erasing it" in describe_replacement(single, "small-controlplane")


def test_note_suggests_deleting_the_entry_of_a_retired_node():
    change = change_of(edit_node(1, retire=True), deployed=lab_plan(without("lab-controlplane-02")))
    assert errors(change) == [] and notes(change) == ["lab-controlplane-02 is retired: you can delete its entry"]


def test_entry_must_stay_while_the_vm_is_left():
    change = change_of(edit_node(1, retire=True), deployed=lab_plan(without("lab-controlplane-02")))
    change = replace(change, state=replace(change.state, machines={"lab-controlplane-02"}))
    (note,) = notes(change)
    assert note.endswith("still has a VM: keep its entry until that is deleted")


def test_node_without_a_membership_cannot_retire():
    (error,) = errors_for(edit_node(1, retire=True), memberships=False)
    assert error.startswith(
        "nodes[1].retire: true cannot be applied yet: the state has no Membership resource for lab-controlplane-02"
    )


def test_node_index_in_a_path_counts_retiring_nodes():
    (error,) = errors_for(combined(edit_node(1, retire=True), edit_node(3, role="controlplane")))
    assert error.startswith("nodes[3].role: controlplane is not the role that lab-worker-01")


def test_renamed_worker_needs_a_waiver_but_its_revert_does_not():
    rename = edit_node(4, name="lab-worker-2x")
    (error,) = errors_for(rename)
    assert error.startswith("nodes[4].name: lab-worker-2x renames lab-worker-02 (127.0.10.22), which keeps running")
    waived = change_of(combined(rename, waive("worker-rename")))
    assert warnings(waived) == notes(waived) == []
    revert = after(waived)
    assert errors(after(revert, rename)) == [error]


def test_renamed_worker_cannot_become_a_control_plane():
    (error,) = errors_for(edit_node(4, name="x", role="controlplane"))
    assert "127.0.10.22 of x still belongs to lab-worker-02, which is being removed: a node keeps its role" in error


def test_rename_is_rejected_if_it_would_create_a_second_vm():
    change = change_of(edit_node(4, name="lab-worker-2x"))
    assert errors(replace(change, platform=VirtualPlatform())) == [
        "nodes[4].address: 127.0.10.22 of lab-worker-2x still belongs to lab-worker-02, which is being removed: two VMs"
        " would have it; restore lab-worker-02, or retire it first, which erases it, and add lab-worker-2x in the next"
        " update (docs/how-to/nodes.md#retire-a-node)"
    ]


def test_removal_is_still_described_after_it_failed():
    change = change_of(edit_node(2, retire=True))
    expected = notes(change)
    del change.state.nodes["lab-controlplane-03"]
    assert notes(change) == expected != []


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("cp1 w1 w2", Small("cp1 w2", w2={"address": "10.30.0.21"}), "w1 (10.30.0.21) is missing, but is a worker"),
        (THREE, Small("cp1 cp2 w1", w1={"address": "10.30.0.13"}), "is missing, but is one of the 3 control planes"),
        ("cp1 w1", Small("cp2 w1"), "is the only control plane of this cluster and has all etcd data"),
        (
            "cp1 w1",
            Small("cp2 w1", cp2={"address": "10.30.0.11"}),
            "add a control plane on another machine, then retire",
        ),
        ("cp1 cp2", Small("cp1 cp3", cp3={"address": "10.30.0.12"}), "retire cp2, which erases it, then add cp3"),
    ],
    ids=["worker's address", "member's address", "only member", "only member's name", "member's name"],
)
def test_missing_node_is_rejected_whatever_takes_its_place(between, old, new, error):
    assert_reports(check_missing_nodes(between(Small(old), new)), error)


def test_rename_that_has_reached_the_machine_needs_no_second_waiver(between):
    renamed = Small("cp1 w2", w2={"address": "10.30.0.21"})
    change = between(Small(), renamed)
    assert_reports(errors(change), "[worker-rename]")
    nodes = {**change.state.nodes, **between(renamed, renamed).state.nodes}
    assert_reports(errors(between(Small(), renamed, nodes=nodes)))


@pytest.mark.parametrize(
    ("old", "warning", "note"),
    [("cp1 w1", "", "w1 (10.30.0.21) is removed at the end"), ("cp1", "w1 is not imported", "")],
    ids=["configured", "unclaimed"],
)
def test_unfinished_import_retires_only_the_nodes_that_it_has_configured(between, old, warning, note):
    state = {"is_bootstrapped": False, "has_imported_secrets": True, "memberships": frozenset({"cp1", "w1"})}
    change = between(Small(old), Small(w1=RETIRE), **state)
    assert_reports(warnings(change), warning)
    assert_reports(describe_removals(change), note)


def test_waiver_for_unlisted_nodes_is_a_leftover_only_without_a_rotation():
    def rotate(cluster):
        cluster["secrets"] = {"generate": True, "rotations": {"talos": 1}}

    assert warnings(change_of(combined(rotate, waive("unlisted-nodes")))) == []
    (leftover,) = warnings(change_of(waive("unlisted-nodes")))
    assert leftover.endswith("unlisted-nodes matches no finding; remove the waiver")
