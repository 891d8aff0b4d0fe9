"""A disk that was detached leaves no empty item in a list that Pulumi ignores."""

from types import SimpleNamespace

from talos_stacks.components.state.migrations import remove_disk_gaps

from talos_stacks.core import tokens


def migrate(disks):
    vm = {"type": tokens.PROXMOX_VM, "inputs": {"disks": disks}, "outputs": {"disks": disks}}
    return remove_disk_gaps(SimpleNamespace(old_state=[vm]))


def test_gaps_are_removed_except_for_that_of_the_system_disk():
    (vm,) = migrate([{"interface": "scsi0"}, {"interface": ""}, None]).new_state
    assert vm["inputs"]["disks"] == vm["outputs"]["disks"] == [{"interface": "scsi0"}]
    assert migrate([{"interface": ""}, {"interface": "scsi1"}]) is None
