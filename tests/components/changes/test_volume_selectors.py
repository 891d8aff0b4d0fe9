"""Volumes of running nodes: one that an earlier release selected by serial number, and one that a node loses."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.disks import check_lost_volumes

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.templates import context
from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import ROOT, change_of, combined, errors, waive, warnings
from tests.documents import document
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


def volume_change(edit):
    cluster = three_nodes(worker=DISK)
    change = change_of(deployed=make_plan(cluster, patches=ROOT / "patches"))
    edit(cluster)
    return replace(change, plan=make_plan(cluster, patches=ROOT / "patches"))


def edit_volume(**keys):
    return lambda cluster: cluster["platform"]["volumes"]["longhorn"].update(keys)


@pytest.mark.parametrize(
    ("edit", "problem"),
    [
        (lambda cluster: cluster["platform"].pop("volumes"), "is missing"),
        (edit_volume(roles=["controlplane"]), "would be unmounted"),
        (lambda cluster: cluster["nodes"][-1].pop("disks"), "would be unmounted"),
    ],
    ids=["entry", "role", "disk"],
)
def test_bare_metal_node_loses_a_volume_only_on_request(edit, problem):
    (error,) = errors(volume_change(edit))
    assert error.startswith(f"platform.volumes.longhorn: {problem}, so pods on gpu") and "`retire: true`" in error
    waived = volume_change(combined(edit, waive("breaking-change")))
    assert errors(waived) == [] and not any("waivers" in warning for warning in warnings(waived))


def test_retired_bare_metal_volume_is_unmounted_and_its_entry_can_go():
    change = volume_change(edit_volume(retire=True))
    assert errors(change) == [] and "longhorn" not in change.render_text(change.topology.node("gpu"))
    without = volume_change(lambda cluster: cluster["platform"].pop("volumes")).plan
    assert errors(replace(change_of(deployed=change.plan), plan=without)) == []


DATA_DISK = {"diskSelector": {"match": "!system_disk"}, "minSize": "1GiB", "grow": True}


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ({"provisioning": DATA_DISK}, "platform.volumes.own: is missing"),
        ({"provisioning": DATA_DISK | {"grow": False}}, ""),
        ({"provisioning": DATA_DISK | {"maxSize": "2GiB"}}, ""),
        ({"provisioning": DATA_DISK | {"diskSelector": {"match": "system_disk"}}}, ""),
        ({"volumeType": "directory"}, ""),
    ],
    ids=["fills a data disk", "fixed", "limited", "system disk", "directory"],
)
def test_lost_volume_is_rejected_only_if_the_stack_file_may_have_declared_it(between, values, error):
    old = Small("cp1", {}, {"all/70-own.yaml": document("UserVolumeConfig", name="own", **values)})
    assert_reports(check_lost_volumes(between(old, Small("cp1"))), error)
