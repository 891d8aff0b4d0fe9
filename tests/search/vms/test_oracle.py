"""The VM oracle notices each kind of harm. Otherwise a matrix that passes would prove nothing."""

import copy

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from tests.search.vms.clusters import PAIR
from tests.search.vms.oracle import Deployed, Period, find_vm_faults


def vm_of(name):
    node = PAIR.entry(name)
    disks = [
        {"interface": f"scsi{n}", "datastoreId": "local-lvm", "pathInDatastore": f"vm-{node['vmId']}-disk-{n}", **keys}
        for n, keys in enumerate([{"size": 32}, {"size": 500, "serial": "osd"}])
    ]
    has = {"vmId": node["vmId"], "cpu": {"cores": 2}, "memory": {"dedicated": 4096}, "disks": disks}
    has["initialization"] = {"ipConfigs": [{"ipv4": {"address": f"{node['address']}/24"}}]}
    return {"name": name, "uuid": name, "node": node["host"], "running": True, "has": has}


def faults_after(change, named=(), **outcome):
    deployed = {"vms": {"111": vm_of("cp-1"), "121": vm_of("w-1")}, "hosts": {}}
    before = copy.deepcopy(deployed)
    before["vms"]["500"] = {"name": "database", "uuid": "", "running": True, "has": {"vmId": 500, "disks": []}}
    after = copy.deepcopy(before)
    change(after["vms"])
    period = Period(PAIR.topology(), [before, after], **outcome)
    return list(find_vm_faults(Deployed(PAIR.topology(), deployed), [period], [("w-1", disk) for disk in named]))


def delete(vms):
    del vms["121"]


def detach(vms):
    volumes.detach(vms["121"], "scsi1")


def attach_empty_disk(vms):
    disk = volumes.attached(vms["121"])["scsi1"] | {"pathInDatastore": "vm-121-disk-2"}
    volumes.configure(vms["121"], disk, is_running=False)


def move_with_pending_entry(vms):
    volumes.configure(vms["121"], volumes.attached(vms["121"])["scsi1"] | {"ssd": True}, is_running=True)
    volumes.move(vms["121"], "scsi1", "ceph")


def stop(vms):
    vms["121"]["running"] = False


def resize(vms):
    vms["121"]["has"]["memory"]["dedicated"] = 2048


def start_twin(vms):
    vms["1121"] = vm_of("w-1") | {"uuid": "twin"}


@pytest.mark.parametrize(
    ("change", "circumstances", "fault"),
    [
        (lambda vms: vms["500"].update(running=False), {}, "a foreign guest, was changed"),
        (delete, {}, "was deleted, but the operator did not name w-1"),
        (delete, {"named": ["system"], "plan": "This update erases: w-1: VM 121"}, "scsi1 of VM 121 (w-1) was deleted"),
        (detach, {}, "was detached, but the operator did not name it"),
        (detach, {"named": ["osd"], "plan": "update w-1 (disks)"}, "was detached, but the plan did not show that"),
        (attach_empty_disk, {}, "has an empty disk at scsi1"),
        (move_with_pending_entry, {}, "points at the deleted volume local-lvm:vm-121-disk-1"),
        (stop, {"output": "w-1  its machine is powered off for this change"}, "w-1 is left off without a word"),
        (resize, {"has_applied": True}, "memory of w-1 is 2048 and not 4096"),
        (resize, {"plan": "Held: w-1, which misses nothing"}, "the plan holds w-1, but its VM was changed"),
        (start_twin, {}, "a new VM was started at 10.9.0.121"),
        (start_twin, {}, "two VMs are left running at 10.9.0.121"),
    ],
)
def test_harm_is_noticed(change, circumstances, fault):
    assert fault in "\n".join(faults_after(change, **circumstances))


def test_what_was_named_and_shown_is_no_harm():
    assert faults_after(delete, ["system"], plan="This update erases: w-1: VM 121 with the disk osd") == []
    assert faults_after(detach, ["osd"], plan="w-1: osd is detached") == []
    assert faults_after(stop, output="w-1: its VM is off; run `qm start 121`") == []
