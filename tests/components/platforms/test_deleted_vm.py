"""The node of a VM that was deleted by hand rejoins in the update that creates the VM again."""

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components.platforms.running import WORKER
from tests.components.platforms.running import first_updates as first_updates
from tests.components.platforms.running import running as running
from tests.components.platforms.running import without_nodes as without_nodes
from tests.e2e.support.small import small_cluster
from tests.state_entries import resource_kind, resource_name

pytestmark = pytest.mark.slow


def test_only_the_membership_of_the_deleted_vm_gets_a_new_machine(running):
    cluster = small_cluster("proxmox")
    stack = running("proxmox", cluster)
    with Store(stack.site.path).transaction() as proxmox:
        del proxmox["vms"]["121"]
    stack.refresh()
    assert ("create", "VmLegacy", WORKER) in stack.preview(cluster)
    memberships = [item for item in stack.planned.values() if resource_kind(item) == "Membership"]
    assert [resource_name(item) for item in memberships if item["inputs"].get("newMachine")] == [WORKER]
