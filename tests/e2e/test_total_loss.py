"""Real Pulumi stops after the loss of the whole control plane, and names the restore that brings the cluster back."""

import re

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.rehearsal import UP, Rehearsal
from tests.e2e.support.small import small_cluster
from tests.e2e.support.talos_api import reset_node
from tests.waiting import eventually

pytestmark = pytest.mark.stack


@pytest.mark.smoke
def test_update_stops_until_the_restore_that_it_names(tmp_path):
    rehearsal = Rehearsal(tmp_path)
    rehearsal.topology = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    (node,) = rehearsal.topology["nodes"] = rehearsal.topology["nodes"][:1]
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.cli("etcd", "snapshot")
        since = len(rehearsal.journal())
        rehearsal.call(reset_node, rehearsal.talosconfig(), node["address"], False)
        eventually(lambda: rehearsal.machines_with("maintenance", since), what="maintenance mode")
        with rehearsal.confirming():  # Without a preview, the refresh stores that the node was reset.
            error = rehearsal.pulumi(*UP, "--refresh", fails=True)
        variable, snapshot = re.search(r"run `(\S+) [^`]*talos-stacks etcd restore ([^\s`]+)", error).groups()
        assert variable.endswith(f"={node['name']}") and "maintenance mode" in rehearsal.cli("status", fails=True)
        with rehearsal.confirming():
            rehearsal.cli("etcd", "restore", snapshot, "--yes")
        since = len(rehearsal.journal())
        assert "the state has it as reset" in rehearsal.up(fails=True)
        rehearsal.cli("up", "--yes")
        assert not rehearsal.machines_with("reset", since) and "healthy: 1 of 1" in rehearsal.cli("status")


@pytest.mark.exhaustive
def test_deleted_vm_of_the_only_control_plane_is_not_recreated_and_the_stack_can_be_destroyed(tmp_path):
    rehearsal = Rehearsal(tmp_path)
    rehearsal.topology = small_cluster("proxmox") | {"allowSchedulingOnControlPlanes": True}
    del rehearsal.topology["nodes"][1:]
    rehearsal.save()
    with rehearsal.deployed():
        store = Store(rehearsal.run.folder / "proxmox.json")
        with store.transaction() as proxmox:
            control.delete_machine(proxmox["vms"].popitem()[1]["uuid"], at=rehearsal.run.socket)
        for message in (
            rehearsal.cli("up", "--refresh", "--yes", fails=True),
            rehearsal.pulumi(*UP, "--refresh", fails=True),
            rehearsal.cli("status", fails=True),
        ):
            assert "there is no snapshot in" in message and "etcd restore SNAPSHOT" in message
        with store.transaction() as proxmox:
            assert not proxmox["vms"]
        assert "`backup: false`" in rehearsal.cli("destroy", "--yes", fails=True)
        rehearsal.topology["backup"] = False
        rehearsal.save()
        rehearsal.cli("destroy", "--yes")
