"""How a plan describes a VM and the fate of its disks."""

from dataclasses import replace

import pytest

from talos_stacks.state.machine_changes import Disk, MachineChange, ReportedVm, describe_change, disk_revision

DATA = Disk("data", "scsi1", 10, cache="none")
VM = ReportedVm(disks=[DATA])


@pytest.mark.parametrize(
    ("change", "lines"),
    [
        pytest.param(MachineChange(), [], id="no VM"),
        pytest.param(
            MachineChange(VM, ReportedVm(disks=[replace(DATA, cache="unsafe")])),
            ["data at scsi1: 10 GiB, cache none -> unsafe"],
            id="cache",
        ),
        pytest.param(
            MachineChange(ReportedVm(disks=[replace(DATA, belongs_to_vm=False)]), ReportedVm()),
            ["data at scsi1: detached (10 GiB); its data stays"],
            id="detached device",
        ),
        pytest.param(
            MachineChange(ReportedVm(other_disks=[Disk("", "unused0"), Disk("", "scsi5")])),
            ["unused disk at unused0: deleted with its data", "disk at scsi5: deleted with its data"],
            id="unknown disks",
        ),
        pytest.param(
            MachineChange(ReportedVm(unread="pve is offline"), ReportedVm(), is_replaced=True),
            ["the old values come from the state and may lack devices, because pve is offline"],
            id="unread VM is replaced",
        ),
        pytest.param(
            MachineChange(new=ReportedVm(121, "pve", 1, 2048)),
            ["VM 121 on pve: 1 core, 2048 MiB of memory"],
            id="one core",
        ),
        pytest.param(
            MachineChange(ReportedVm(121, "pve", 2, 2048), ReportedVm(121, "pve", 1, 2048)),
            ["VM 121 on pve: 2 -> 1 cores, 2048 MiB of memory"],
            id="fewer cores",
        ),
    ],
)
def test_change_is_described(change, lines):
    assert describe_change(change) == lines


def test_revision_of_the_disks_is_the_highest_number_in_a_tag_of_ours():
    assert disk_revision({"tags": ["disks.10", "disks.9", "disks.ssd", "77"]}) == 10
