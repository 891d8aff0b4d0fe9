"""A disk that was detached leaves no empty item in a list that Pulumi ignores."""

from types import SimpleNamespace

from talos_stacks.components.state.disk_gaps import remove_disk_gaps

from talos_stacks.pulumi_state import tokens


def migrate(ignored):
    values = {"disks": [{"interface": "scsi0"}, {"interface": ""}, None]}
    vm = {"type": tokens.PROXMOX_VM, "ignoreChanges": ignored, "inputs": values, "outputs": values}
    return remove_disk_gaps(SimpleNamespace(old_state=[vm]))


def test_gaps_are_removed_only_where_the_provider_changes_no_disk():
    (vm,) = migrate(["disks"]).new_state
    assert vm["inputs"] == vm["outputs"] == {"disks": [{"interface": "scsi0"}]}
    assert migrate(["disks[0].ssd"]) is None
