"""A disk that was detached leaves no empty item in a list that Pulumi ignores."""

from types import SimpleNamespace

from talos_stacks.components.state.disk_gaps import remove_disk_gaps

from talos_stacks.pulumi_state import tokens


def migrate(tags):
    values = {"tags": tags, "disks": [{"interface": "scsi0"}, {"interface": ""}, None]}
    vm = {"type": tokens.PROXMOX_VM, "inputs": values, "outputs": values}
    return remove_disk_gaps(SimpleNamespace(old_state=[vm]))


def test_gaps_are_removed_only_where_the_provider_changes_no_disk():
    (vm,) = migrate(["disk.scsi0.32.1f3a"]).new_state
    assert vm["inputs"]["disks"] == vm["outputs"]["disks"] == [{"interface": "scsi0"}]
    assert migrate(["talos"]) is None
