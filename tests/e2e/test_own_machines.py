"""Day two of a cluster whose program creates the machines with another provider, with plain `pulumi`."""

import json
import re
from copy import deepcopy
from itertools import pairwise

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.e2e.support.killing import kill_command_when, recover
from tests.e2e.support.own_machines import OwnMachines, replacing
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """A cluster that boots disk images, with Ceph on its worker. Each test that uses it builds on the one before."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_STORAGE", "rook-ceph")
        lab = OwnMachines(tmp_path_factory.mktemp("own"))
        lab.configure(cloud=True)
        with lab.deployed():
            yield lab


def when(entries, machine, event):
    """Return the number of a machine's first event of a kind. Any member may record that another has left etcd."""
    numbers = [it["n"] for it in entries if it["event"] == event and it.get("member", it["machine"]) == machine]
    assert numbers, f"{machine} has no event {event}"
    return numbers[0]


def machines_with(entries, event):
    return sorted(entry["machine"] for entry in entries if entry["event"] == event)


def assert_one_at_a_time(outages):
    assert all(earlier_end < later_start for (_, earlier_end), (later_start, _) in pairwise(sorted(outages))), outages


def assert_retired(entries, machine):
    drained = when(entries, machine, "node-cordoned")
    deleted = when(entries, machine, "deleted")
    assert drained < when(entries, machine, "reset") < deleted
    if machine.startswith("cp-"):
        assert drained < when(entries, machine, "etcd-left") < deleted
    assert machines_with(entries, "pods-killed") == []


def assert_replaced(entries, old, new):
    assert_retired(entries, old)
    assert when(entries, new, "registered") < when(entries, old, "node-cordoned")
    assert when(entries, old, "reset") < when(entries, new, "configuration")
    assert when(entries, new, "kubelet-joined") < when(entries, old, "deleted")
    if old.startswith("cp-"):
        assert when(entries, old, "etcd-left") < when(entries, new, "etcd-voting") < when(entries, old, "deleted")


def assert_converged(lab, *machines):
    """Assert that these are the only machines, that each runs its node, and that a preview has no changes."""
    assert sorted(lab.machines()) == sorted(machines)
    assert lab.members() == {machine.rpartition(".")[0]: machine for machine in machines}
    assert lab.journal("violation") == []
    assert lab.steps() == {}


def assert_untouched(entries):
    assert {entry["event"] for entry in entries}.isdisjoint({"registered", "deleted", "power-off", "reset"})


@pytest.mark.smoke
def test_control_plane_machine_is_replaced_and_worker_is_removed(tmp_path):
    lab = OwnMachines(tmp_path)
    lab.configure(workers=2)
    with lab.deployed():
        start = len(lab.journal())
        lab.change("cp-2", image="second", deleteBeforeReplace=True)
        assert "talos-stacks replace cp-2" in lab.up(fails=True)
        assert_untouched(lab.journal()[start:])

        lab.change("cp-2", deleteBeforeReplace=False)
        assert_replaced(lab.apply("cp-2"), "cp-2.1", "cp-2.2")

        lab.retire("worker-2")
        assert "the removal of worker-2 half done" in lab.up("--target", "**:Machine::worker-2", fails=True)
        assert_retired(lab.apply(), "worker-2.1")
        assert_converged(lab, "cp-1.1", "cp-2.2", "cp-3.1", "worker-1.1")


def test_new_cluster_previews_without_changes(lab):
    assert_converged(lab, "cp-1.1", "cp-2.1", "cp-3.1", "worker-1.1")


def test_added_worker_disturbs_no_other_node(lab):
    lab.configure(workers=2)
    entries = lab.apply()
    assert machines_with(entries, "node-cordoned") == []
    assert set(machines_with(entries, "reboot")) <= {"worker-2.1"}
    assert_converged(lab, "cp-1.1", "cp-2.1", "cp-3.1", "worker-1.1", "worker-2.1")


def test_talos_is_upgraded_on_the_same_machines(lab):
    machines = list(lab.machines())
    lab.configure(talos=NEXT_TALOS_PATCH)
    assert machines_with(lab.apply(), "pods-killed") == []
    assert {machine["talos"] for machine in lab.machines().values()} == {NEXT_TALOS_PATCH}
    assert_converged(lab, *machines)


def test_labels_drain_no_node(lab):
    lab.change("all", labels={"team": "platform"})
    assert machines_with(lab.apply(), "node-cordoned") == []


def test_machines_are_drained_and_resized_one_at_a_time(lab):
    machines = sorted(lab.machines())
    lab.change("all", size="large")
    entries = lab.apply()
    assert machines_with(entries, "power-off") == machines
    assert machines_with(entries, "pods-killed") == []
    outages = [(when(entries, name, "node-cordoned"), when(entries, name, "node-uncordoned")) for name in machines]
    for name, (start, end) in zip(machines, outages, strict=True):
        assert start < when(entries, name, "power-off") < when(entries, name, "running") < end, name
    assert_one_at_a_time(outages)
    assert_converged(lab, *machines)


def test_first_control_plane_machine_is_replaced(lab):
    lab.change("cp-1", image="second")
    assert_replaced(lab.apply("cp-1"), "cp-1.1", "cp-1.2")
    lab.apply()  # Its image has the old Talos.
    assert lab.machines()["cp-1.2"]["talos"] == NEXT_TALOS_PATCH
    assert_converged(lab, "cp-1.2", "cp-2.1", "cp-3.1", "worker-1.1", "worker-2.1")


def test_two_workers_are_replaced_one_at_a_time(lab):
    lab.change("worker-1", boots=NEXT_TALOS_PATCH)
    lab.change("worker-2", boots=NEXT_TALOS_PATCH, disk="first")  # the ID of the new Disk is unknown in the preview
    assert "talos-stacks replace worker-1 worker-2" in lab.pulumi("preview", "--non-interactive", fails=True)
    entries = lab.apply("worker-1", "worker-2")
    outages = []
    for old, new in (("worker-1.1", "worker-1.2"), ("worker-2.1", "worker-2.2")):
        assert_replaced(entries, old, new)
        outages.append((when(entries, old, "node-cordoned"), when(entries, new, "kubelet-joined")))
    assert_one_at_a_time(outages)
    assert_converged(lab, "cp-1.2", "cp-2.1", "cp-3.1", "worker-1.2", "worker-2.2")


def test_node_is_retired_before_its_machine_is_deleted(lab):
    start = len(lab.journal())
    lab.configure(workers=1)
    assert "worker-2 is missing" in lab.up(fails=True)
    assert_untouched(lab.journal()[start:])

    lab.configure(workers=2)
    lab.change("worker-2", node={"retire": True})
    lab.apply()
    lab.configure(workers=1)
    lab.apply()
    assert_retired(lab.journal()[start:], "worker-2.2")
    assert_converged(lab, "cp-1.2", "cp-2.1", "cp-3.1", "worker-1.2")


def test_interrupted_replacement_is_resumed(lab):
    start = len(lab.journal())
    lab.change("cp-3", boots=NEXT_TALOS_PATCH)
    left = len(lab.journal("etcd-left"))
    kill_command_when(lab, ["replace", "cp-3"], lambda progress: progress.events.count("etcd-left") > left)
    recover(lab)
    assert "an unfinished update has created a new machine for cp-3" in lab.up(fails=True)
    lab.cli("replace", "cp-3", "--yes")
    assert_replaced(lab.journal()[start:], "cp-3.1", "cp-3.2")
    assert_converged(lab, "cp-1.2", "cp-2.1", "cp-3.2", "worker-1.2")


def test_all_machines_are_replaced_one_at_a_time(lab):
    old = lab.members()
    lab.change("all", *old, image="third", boots=NEXT_TALOS_PATCH)
    entries = lab.apply(*old)
    new = lab.members()
    outages = []
    for name, machine in old.items():
        assert_replaced(entries, machine, new[name])
        joined = "etcd-voting" if name.startswith("cp-") else "kubelet-joined"
        outages.append((when(entries, machine, "node-cordoned"), when(entries, new[name], joined)))
    assert_one_at_a_time(outages)
    assert_converged(lab, *new.values())


def test_machine_that_has_vanished_is_rebuilt(lab):
    lost = lab.members()["cp-2"]
    control.delete_machine(lost, at=lab.run.socket)
    lab.up("--refresh")
    assert lab.members()["cp-2"] != lost and len(lab.members()) == 4
    assert lab.steps() == {}


def test_destroy_deletes_every_machine(lab):
    lab.pulumi("destroy", "--yes", "--skip-preview", "--ignore-protect")
    assert (lab.machines(), lab.state()) == ({}, [])
    assert {entry["invariant"] for entry in lab.journal("violation")} <= {QUORUM, TWO_DOWN}  # all are reset at once


@pytest.fixture(scope="module")
def fixed(tmp_path_factory):
    """A cluster whose machines have fixed addresses and disks, and boot an ISO."""
    lab = OwnMachines(tmp_path_factory.mktemp("fixed"))
    for number, name in enumerate(("cp-1", "cp-2", "cp-3", "worker-1"), 11):
        lab.change(name, address=f"10.40.0.{number}", disk="first")
    with lab.deployed():
        yield lab


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"options": False, "image": "second"}, "opts=talos_stacks.machine_options()"),
        ({"image": "second"}, "machine_options(ResourceOptions(delete_before_replace=True))"),
        ({"disk": "second", "diskFirst": True}, "delete_before_replace=False"),
        ({"pool": True, "deleteBeforeReplace": True}, "keep the name"),
        ({"size": "large", "node": {"hold": True}}, "has `hold`, but its machine would be updated"),
        ({"linked": False}, "machine: is missing, so Pulumi could delete the machine of cp-2 without a drain"),
    ],
)
def test_change_that_cannot_be_gated_touches_no_node(fixed, settings, message):
    before, start = deepcopy(fixed.config), len(fixed.journal())
    fixed.change("cp-2", **settings)
    try:
        assert message in fixed.pulumi("preview", "--non-interactive", fails=True)
        if settings.get("options", True):  # Otherwise nothing holds the machine back.
            assert message in fixed.up(fails=True)
    finally:
        fixed.config = before
        fixed.write()
    assert_untouched(fixed.journal()[start:])
    assert fixed.steps() == {}


def test_machines_that_are_deleted_first_are_replaced_in_one_update_each(fixed):
    start = len(fixed.journal())
    fixed.change("cp-1", "cp-2", image="second", deleteBeforeReplace=True)
    preview = fixed.pulumi("preview", "--non-interactive", fails=True)
    assert re.search("`talos-stacks replace cp-1[^`]*`, then `talos-stacks replace cp-2", preview)
    assert "only one machine per update" in fixed.up(*replacing("cp-1", "cp-2"), fails=True)
    assert_untouched(fixed.journal()[start:])

    for name in ("cp-1", "cp-2"):
        start = len(fixed.journal())
        fixed.cli("replace", name, "--yes")
        assert machines_with(fixed.journal()[start:], "deleted") == [f"{name}.1"]
        assert_retired(fixed.journal()[start:], f"{name}.1")
    assert_converged(fixed, "cp-1.2", "cp-2.2", "cp-3.1", "worker-1.1")


def test_revert_of_a_failed_replacement_erases_nothing(tmp_path):
    lab = OwnMachines(tmp_path)
    lab.configure(controlPlanes=1, workers=2)
    with lab.deployed():
        lab.change("worker-1", image="second")
        lab.change("worker-2", address=lab.machines()["cp-1.1"]["address"])  # stands for an exhausted quota
        lab.up(*replacing("worker-1", "worker-2"), fails=True)
        assert "worker-1.2" in lab.machines()

        lab.configure(machines={})
        assert "#keep-a-machine" in lab.up(fails=True)

        exported = json.loads(lab.command(*lab.engine, "stack", "export"))  # the steps of the manual
        resources = exported["deployment"]["resources"]
        resources[:] = [entry for entry in resources if entry.get("id") != "worker-1.2"]
        del next(entry for entry in resources if entry.get("id") == "worker-1.1")["delete"]
        (tmp_path / "state.json").write_text(json.dumps(exported))
        lab.pulumi("stack", "import", "--file", str(tmp_path / "state.json"))
        control.delete_machine("worker-1.2", at=lab.run.socket)
        lab.apply()
        assert lab.machines_with("reset") == []
        assert_converged(lab, "cp-1.1", "worker-1.1", "worker-2.1")
