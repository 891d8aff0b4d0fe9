"""Migrations of VMs between the hosts of a fake Proxmox VE."""

import asyncio

import pulumi
import pytest

from talos_stacks.clients.proxmox import Client
from talos_stacks.clients.proxmox_vm import observe_vm
from talos_stacks.core import tokens
from talos_stacks.platforms.proxmox.migration_rules import obstacles, read_facts, reasons_to_stop
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state.proxmox import MIGRATE
from tests.components.platforms import proxmox as support
from tests.components.platforms.plugin import StepError
from tests.components.platforms.proxmox import CSI_DISK, REPLACE, UPDATE, WORKER, cluster, worker_vm
from tests.components.platforms.proxmox_shell import follow
from tests.simulator.fake_providers.proxmox import TOKEN
from tests.simulator.proxmox_api import proxmox_api

pytestmark = pytest.mark.slow

deployed = support.deployed
stack = support.stack
describe_site = support.describe_site


@pytest.fixture(autouse=True)
def fast_migrations(monkeypatch):
    monkeypatch.setenv("LAB_SPEED", "10000")


def hosts(stack):
    """Return the hosts of the control plane and of the worker."""
    return [vm["node"] for vm in Store(stack.site.path).read()["vms"].values()]


def vm_steps(steps):
    return [step for step in steps if step.kind == "VmLegacy"]


def migrate_outside_pulumi(stack, host):
    with worker_vm(stack) as vm:
        vm["node"] = host


def test_changed_host_migrates_live_once_and_ha_then_has_the_last_word(stack):
    topology = cluster(host="pve2")
    assert vm_steps(stack.up(topology)) == [UPDATE]
    assert (hosts(stack), stack.site.machines.calls) == (["pve", "pve2"], [])
    migrate_outside_pulumi(stack, "pve")
    assert stack.preview(topology) == []
    stack.refresh()
    assert stack.up(cluster(host="pve2", cores=4)) == [UPDATE]
    assert hosts(stack) == ["pve", "pve"]


def test_difference_from_an_earlier_release_migrates_only_on_request(stack, monkeypatch):
    next(item for item in stack.state.values() if item["type"] == tokens.PROXMOX_PLATFORM)["outputs"] = {}
    topology = cluster(host="pve2")
    assert vm_steps(stack.up(topology)) == vm_steps(stack.preview(topology)) == []
    monkeypatch.setenv(MIGRATE, WORKER)
    assert stack.up(topology) == [UPDATE]
    assert hosts(stack) == ["pve", "pve2"]


def test_changed_default_migrates_only_the_vms_on_the_old_default(stack):
    migrate_outside_pulumi(stack, "pve3")
    stack.up(cluster({"host": "pve2"}))
    assert hosts(stack) == ["pve2", "pve3"]


def test_failed_migration_is_repeated(stack, describe_site):
    describe_site(memory={"pve2": 1})
    with pytest.raises(StepError, match="pve2 cannot allocate the memory"):
        stack.up(cluster(host="pve2"))
    describe_site()
    stack.refresh()
    assert vm_steps(stack.up(cluster(host="pve2"))) == [UPDATE]
    assert hosts(stack) == ["pve", "pve2"]


def test_offline_host_is_no_target(stack):
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["hosts"]["pve2"] = {"offline": True}
    with pytest.raises(pulumi.RunError, match="pve2 is offline"):
        stack.up(cluster(host="pve2"))
    assert hosts(stack) == ["pve", "pve"]


def test_migration_that_waits_for_another_key_is_not_forgotten(stack):
    assert vm_steps(stack.up(cluster(host="pve2", adopt=True, vmId=121))) == []
    assert vm_steps(stack.up(cluster(host="pve2"))) == [UPDATE]


def test_revert_undoes_an_unfinished_migration(stack, describe_site):
    describe_site(memory={"pve2": 1})
    with pytest.raises(StepError):
        stack.up(cluster(host="pve2"))
    migrate_outside_pulumi(stack, "pve2")  # as a task that outlives the update does
    stack.refresh()
    stack.up(cluster())
    assert hosts(stack) == ["pve", "pve"]


def test_revert_while_the_migration_still_runs_brings_the_vm_back_afterward(stack, describe_site):
    describe_site(memory={"pve2": 1})
    with pytest.raises(StepError):
        stack.up(cluster(host="pve2"))
    with worker_vm(stack) as vm:
        vm |= {"lock": "migrate", "migration": {"target": "pve2"}}
    stack.refresh()
    with pytest.raises(pulumi.RunError, match="an earlier migration of its VM is still running; wait"):
        stack.up(cluster())
    with worker_vm(stack) as vm:
        vm["migration"]["ends"] = 0
    stack.refresh()
    assert hosts(stack) == ["pve", "pve2"]
    stack.up(cluster())
    assert hosts(stack) == ["pve", "pve"]


def with_snapshot_on(stack, datastore, suffix="", **entry):
    """Give the worker's VM a snapshot, and leave it only disks on one datastore."""
    with worker_vm(stack) as vm:
        vm |= {"snapshots": ["before"], **entry}
        vm["has"] |= {"efiDisk": None, "tpmState": None}
        for disk in vm["has"]["disks"]:
            disk |= {"datastoreId": datastore, "pathInDatastore": disk["pathInDatastore"] + suffix}


def plan_migration(stack):
    """Return why the worker's VM cannot migrate to pve2, and why it cannot do so live."""

    async def read():
        async with Client("https://pve", TOKEN, insecure=True) as client:
            return await read_facts(client, WORKER, await observe_vm(client, "pve", 121), None, "pve2")

    with proxmox_api(stack.site.path, cluster()):
        facts = asyncio.run(read())
    return ["; ".join(obstacle) for obstacle in obstacles(facts)], reasons_to_stop(facts)


def test_snapshots_that_are_volume_chains_cannot_migrate(stack, describe_site):
    directory = {"type": "dir", "content": ["images"]}
    stores = {"local-lvm": {"content": ["images"]}, "dir": directory}
    with_snapshot_on(stack, "dir", ".qcow2")
    describe_site(datastores=stores)
    assert plan_migration(stack) == ([], ["it has a snapshot on a local datastore"])
    describe_site(datastores=stores | {"dir": directory | {"snapshot-as-volume-chain": True}})
    assert plan_migration(stack)[0][0].startswith("Proxmox VE cannot copy its snapshot before from dir; delete it")


def test_migration_whose_check_cannot_run_does_not_start(stack, describe_site):
    with_snapshot_on(stack, "local-lvm", ".qcow2")
    describe_site(missingPrivileges=["Datastore.Allocate"])
    with pytest.raises(pulumi.RunError, match="by a migration: Proxmox VE could not be queried"):
        stack.up(cluster(host="pve2"))
    assert (hosts(stack), stack.site.machines.calls) == (["pve", "pve"], [])


def test_one_disk_that_is_not_replicated_makes_a_migration_with_a_snapshot_offline(stack):
    with_snapshot_on(stack, "local-zfs", replication=["pve2"])
    assert plan_migration(stack) == ([], [])
    with worker_vm(stack) as vm:
        vm["has"]["disks"][1]["replicate"] = False
    assert plan_migration(stack) == ([], ["it has a snapshot on a local datastore"])


def test_iso_that_only_a_snapshot_has_is_freed_by_deleting_that_snapshot(stack):
    with_snapshot_on(stack, "local-zfs", snapshotIsos=["local:iso/talos.iso"])
    (error,), _ = plan_migration(stack)
    assert "local:iso/talos.iso in its snapshot before" in error and "eject" not in error
    follow(stack, error)
    assert plan_migration(stack) == ([], [])


def test_replacement_needs_no_migration(stack, describe_site):
    describe_site(missingPrivileges=["VM.Migrate"])
    steps = stack.up(cluster(host="pve2"), replace=[stack.resource("VmLegacy", WORKER)["urn"]])
    assert (vm_steps(steps), hosts(stack)) == ([REPLACE], ["pve", "pve2"])


@pytest.mark.parametrize(
    ("site", "entry", "has"),
    [
        ({}, {"running": False}, {}),
        ({"cpus": {"pve2": "another"}}, {}, {"cpu": {"cores": 2, "type": "host"}}),
        ({}, {}, {"hostpcis": [{"device": "hostpci0", "mapping": "gpu0"}]}),
    ],
    ids=["stopped", "host CPU", "PCI mapping"],
)
def test_preview_announces_the_reboot_of_an_offline_migration(stack, describe_site, monkeypatch, site, entry, has):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    describe_site(**site)
    with worker_vm(stack) as vm:
        vm.update(entry)
        vm["has"].update(has)
    assert vm_steps(stack.preview(cluster(host="pve2"))) == [UPDATE]
    assert [warning.partition(":")[0] for warning in warnings] == ["host"]


STORES = {
    "nfs": {"content": ["import", "images"], "shared": True},
    "local-lvm": {"content": ["images"], "hosts": ["pve"]},
}


@pytest.mark.parametrize(
    ("site", "entry", "errors"),
    [
        (
            {"hosts": ["pve", "pve3"], "missingPrivileges": ["VM.Migrate", "Sys.Audit"]},
            {"lock": "backup"},
            [
                "no such host; use pve or pve3",
                "lacks VM.Migrate on /vms/121; run `pveum role modify",
                "lacks Sys.Audit on /;",
                "it has a locked VM (backup); wait",
            ],
        ),
        (
            {"datastores": STORES, "bridges": {"vmbr0": ["pve"]}},
            {"snapshots": ["before"]},
            [
                "pve2 lacks the datastore local-lvm, which a migration cannot change; delete its snapshots, which keep"
                " its disks from moving, then keep the VM on pve while you move its disks to nfs",
                "cannot copy its snapshot before from local-lvm; delete it",
                "platform.bridge: vmbr0 is not a bridge on pve2",
            ],
        ),
        ({}, {"ha": True}, ["token lacks Sys.Console on /", "local-lvm:vm-9999-pvc-1 belongs to VM 9999"]),
        ({}, {"ha": "error"}, ["HA state error, which cannot start; run `ha-manager set vm:121 --state disabled`"]),
        ({}, {"task": {"type": "qmmove"}}, ["it has a VM with the running task qmmove"]),
        ({}, {"node": "pve3"}, ["has its VM on pve3, but the state says pve"]),
    ],
    ids=["host", "storage", "HA", "HA error", "task", "stale state"],
)
def test_what_cannot_migrate_is_rejected_before_any_change(stack, describe_site, site, entry, errors):
    describe_site(**site)
    with worker_vm(stack) as vm:
        vm.update(entry)
        vm["has"]["disks"].append(CSI_DISK)
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\].host: pve2 cannot take small-worker") as caught:
        stack.up(cluster(host="pve2"))
    assert [error for error in errors if error not in str(caught.value)] == []
    assert stack.site.path.read_text() == before
