"""Giving an installed Proxmox VE node another disk for /var."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.disks import check_ephemeral_disk

from talos_stacks.machineconfig import make_plan
from tests.components.changes.support import ROOT, change_of
from tests.e2e.support.small import small_cluster


def plan(ephemeral):
    cluster = small_cluster("proxmox")
    if ephemeral:
        cluster["nodes"][1]["ephemeral"] = ephemeral
    return make_plan(cluster, patches=ROOT / "patches")


@pytest.mark.parametrize(
    ("old", "error"),
    [
        (None, "its /var is on its system disk, and Talos does not move it; remove the key"),
        ({"slot": 2, "size": 20}, "its /var is on the disk in slot 2, and Talos does not move it; set its slot back"),
    ],
)
def test_disk_that_var_is_not_on_needs_a_new_machine(old, error):
    change = replace(change_of(deployed=plan(old)), plan=plan({"size": 20}))
    (finding,) = check_ephemeral_disk(change, ())
    assert str(finding).startswith(f"nodes[1].ephemeral: cannot apply to small-worker: {error}")
    assert list(check_ephemeral_disk(change, {"small-worker"})) == []


def test_disk_for_var_may_grow():
    change = replace(change_of(deployed=plan({"size": 20})), plan=plan({"size": 40}))
    assert list(check_ephemeral_disk(change, ())) == []
