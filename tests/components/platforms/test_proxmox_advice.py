"""Advice that erases a VM or a snapshot is followed as it is printed, on a fake Proxmox VE."""

import re

import pulumi
import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state import StateIndex
from tests.components.platforms import proxmox as support
from tests.components.platforms.proxmox import WORKER, cluster, worker_vm
from tests.components.platforms.proxmox_shell import follow

pytestmark = pytest.mark.slow
deployed = support.deployed
describe_site = support.describe_site
STORES = {
    "nfs": {"content": ["import", "images"], "shared": True},
    "local-lvm": {"content": ["images"], "hosts": ["pve"]},
}


@pytest.fixture
def stack(deployed, tmp_path, monkeypatch):
    """A stack whose control plane must be the same after the test."""
    monkeypatch.setenv("LAB_SPEED", "10000")
    stack = deployed.copy(tmp_path)
    before = vms(stack)["111"]
    yield stack
    assert vms(stack)["111"] == before


def vms(stack):
    return Store(stack.site.path).read()["vms"]


def error_of(stack, topology):
    with pytest.raises(pulumi.RunError) as caught:
        stack.up(topology)
    return str(caught.value)


def assert_migrated_with_its_disks(stack):
    assert vms(stack)["121"]["node"] == "pve2"
    assert [disk["size"] for disk in vms(stack)["121"]["has"]["disks"]] == [32, 100, 200]
    assert [call for call in stack.site.machines.calls if call[0] in ("create", "delete")] == []


def test_snapshots_that_block_a_migration_are_deleted(stack):
    with worker_vm(stack) as vm:
        vm["snapshots"] = ["before", "weekly"]
    follow(stack, error_of(stack, cluster(host="pve2")))
    stack.up(cluster(host="pve2"))
    assert_migrated_with_its_disks(stack)


def test_ha_resource_that_is_ignored_is_removed_before_the_migration(stack):
    with worker_vm(stack) as vm:
        vm["ha"] = "ignored"
    follow(stack, error_of(stack, cluster(host="pve2")))
    stack.up(cluster(host="pve2"))
    assert_migrated_with_its_disks(stack)


def test_disks_move_to_a_common_datastore_before_the_migration(stack, describe_site):
    describe_site(datastores=STORES)
    advice = re.search(r"keep the VM on (\w+) while you move its disks to (\w+)", error_of(stack, cluster(host="pve2")))
    assert advice
    stack.up(cluster(host=advice[1], datastore=advice[2]))
    stack.up(cluster(host="pve2", datastore=advice[2]))
    assert_migrated_with_its_disks(stack)


def test_vm_is_replaced_on_a_host_without_its_datastore(stack, describe_site):
    describe_site(datastores=STORES)
    error = error_of(stack, cluster(host="pve2"))
    advice = re.search(r"set a datastore that pve2 has, .* all its disks with `talos-stacks replace (\S+)`", error)
    assert advice
    topology = cluster(host="pve2", datastore="nfs")
    stack.up(topology, replace=StateIndex(stack.state.values()).replacement_urns()[advice[1]])
    assert vms(stack)["121"]["node"] == "pve2" and stack.preview(topology) == []


def test_vm_that_an_interrupted_update_has_left_is_deleted(stack):
    del stack.state[stack.resource("VmLegacy", WORKER)["urn"]]
    follow(stack, error_of(stack, cluster()))
    stack.up(cluster())
    assert vms(stack)["121"]["running"] and stack.preview(cluster()) == []


def test_node_gets_a_smaller_disk_by_retiring(stack):
    assert "retire the node, which erases its disks, and add it again" in error_of(stack, cluster(diskSize=20))
    stack.up(cluster(diskSize=20, retire=True))
    assert set(vms(stack)) == {"111"}
    stack.up(cluster(diskSize=20))
    assert vms(stack)["121"]["has"]["disks"][0]["size"] == 20


def test_node_loses_its_disk_for_var_with_a_new_vm_id(stack):
    stack.up(cluster(vmId=500, ephemeral={"size": 50}))
    assert "also give the node a new vmId and run `talos-stacks replace" in error_of(stack, cluster(vmId=500))
    stack.up(cluster(vmId=501), [stack.resource("VmLegacy", "small-worker")["urn"]])
    assert set(vms(stack)) == {"111", "501"} and len(vms(stack)["501"]["has"]["disks"]) == 3
