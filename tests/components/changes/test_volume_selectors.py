"""Volumes of running nodes: one that an earlier release selected by serial number, and one that a node loses."""

from dataclasses import replace

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.templates import context
from tests.components.changes.support import ROOT, change_of, errors, warnings
from tests.e2e.support.small import small_cluster
from tests.machineconfig.homelab import DISK, three_nodes


def test_repaired_selector_warns_once_of_hidden_files(monkeypatch):
    cluster = small_cluster("proxmox")
    cluster["nodes"][1]["volumes"] = {"data": {"slot": 1, "size": 10}}
    with monkeypatch.context() as released:
        released.setattr(context, "slot_expression", lambda _: 'disk.serial == "data" && !system_disk')
        old = make_plan(cluster, patches=ROOT / "patches")
        change = change_of(deployed=old)
    new = make_plan(cluster, patches=ROOT / "patches")
    change = replace(change, plan=new)
    assert errors(change) == []
    (warning,) = warnings(change)
    assert warning.startswith("nodes[1].volumes.data: is now selected by its slot on small-worker")
    assert "hides the files that pods wrote to /var/mnt/data" in warning
    assert warnings(replace(change_of(deployed=new), plan=new)) == []


def test_roles_that_leave_out_a_node_with_the_volume_are_reported():
    def plan(**volume):
        return make_plan(three_nodes(worker=DISK, **volume), patches=ROOT / "patches")

    change = change_of(deployed=plan())
    (warning,) = warnings(replace(change, plan=plan(roles=["controlplane"])))
    assert warning.startswith("platform.volumes.longhorn: is removed from gpu;")
    assert warnings(replace(change, plan=plan(roles=["controlplane", "worker"]))) == []
