"""Updates of VMs that have pending changes, snapshots, tasks, unused disks or HA, and updates that fail."""

import re

import pulumi
import pytest
from talos_stacks.components.nodes.proxmox import observations
from talos_stacks.components.nodes.proxmox.obstacles import VmChange
from talos_stacks.components.nodes.proxmox.preflight import Preflight, QueryError
from talos_stacks.components.nodes.proxmox.updates import VmUpdates

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from tests.components.platforms import proxmox as support
from tests.components.platforms.plugin import StepError
from tests.components.platforms.proxmox import CSI_DISK, UPDATE, VOLUMES, cluster, worker_vm
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

deployed = support.deployed
stack = support.stack
describe_site = support.describe_site
ONLY_LOGS = {"logs": VOLUMES["logs"]}
MOVED_LOGS = {"logs": VOLUMES["logs"] | {"datastore": "local-zfs"}}
PATHS = pytest.mark.parametrize("has_csi_disk", [False, True], ids=["provider", "direct"])


@pytest.fixture(autouse=True)
def warnings(monkeypatch):
    for module in ("disks", "observations"):
        monkeypatch.setattr(f"talos_stacks.components.nodes.proxmox.{module}.POLL_INTERVAL", 0)
    logged = []
    monkeypatch.setattr("pulumi.log.warn", logged.append)
    return logged


def set_up(stack, *, has_csi_disk=True, **entry):
    with worker_vm(stack) as vm:
        vm.update(entry)
        if has_csi_disk:
            vm["has"]["disks"].append(CSI_DISK | {"datastoreId": "nfs"})


def read(stack):
    with worker_vm(stack) as vm:
        return vm


def volume_ids(stack):
    return {interface: volumes.volume_id(disk) for interface, disk in volumes.attached(read(stack)).items()}


def assert_rejected(stack, topology, error):
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match=error) as caught:
        stack.up(topology)
    assert stack.site.path.read_text() == before
    return str(caught.value)


def make_pending(stack, interface, **change):
    with worker_vm(stack) as vm:
        vm["pending"] = {interface: volumes.attached(vm)[interface] | change}


def test_disk_with_a_pending_change_moves_with_it(stack):
    set_up(stack)
    make_pending(stack, "scsi4", ssd=False)
    with worker_vm(stack) as vm:
        vm["running"] = False  # as after the guest's power-off, which applies nothing
    assert stack.up(cluster(volumes=VOLUMES | MOVED_LOGS)) == [UPDATE]
    vm = read(stack)
    disk = volumes.attached(vm)["scsi4"]
    assert (vm["running"], disk["datastoreId"], disk["ssd"], vm.get("unused", [])) == (True, "local-zfs", False, [])


def test_pending_change_does_not_undo_a_resize(stack):
    set_up(stack)
    make_pending(stack, "scsi4", ssd=False)
    stack.up(cluster(volumes=VOLUMES | {"logs": {"slot": 4, "size": 300}}))
    pending = read(stack)["pending"]["scsi4"]
    assert (pending["size"], pending["ssd"], stack.site.machines.calls) == (300, False, [])


def test_vm_is_not_restarted_into_a_pending_change_that_replaces_its_disk(stack):
    make_pending(stack, "scsi0", datastoreId="local-zfs")
    assert_rejected(stack, cluster(memory=8192), "detach its disk local-lvm:.*`qm set 121 --revert scsi0`")
    assert stack.preview(cluster(onBoot=False)) == [UPDATE]


@PATHS
def test_ha_leaves_the_vm_off_until_its_disks_have_moved(stack, has_csi_disk):
    set_up(stack, has_csi_disk=has_csi_disk, ha=True, nextMove={"polls": 8})
    assert stack.up(cluster(datastore="local-zfs", diskCache="writeback")) == [UPDATE]
    vm = read(stack)
    assert (vm["ha"], vm["running"], vm.get("pending", {})) == (True, True, {})
    assert {volume_ids(stack)[slot].partition(":")[0] for slot in ("scsi0", "scsi2", "scsi4")} == {"local-zfs"}


@pytest.mark.parametrize(
    ("entry", "error"),
    [
        ({"ha": "error"}, "in the HA state error, which cannot start; run `ha-manager set vm:121 --state disabled`"),
        ({"task": {"type": "qmmove"}}, r"with the running task qmmove \(UPID:pve:"),
    ],
)
def test_busy_or_broken_vm_is_not_stopped(stack, entry, error):
    set_up(stack, **entry)
    assert_rejected(stack, cluster(memory=8192), f"small-worker has a VM {error}")


def test_brief_task_is_waited_for(stack):
    set_up(stack, task={"type": "qmconfig", "polls": 3})
    assert stack.up(cluster(memory=8192)) == [UPDATE]


@PATHS
def test_snapshot_stops_a_move_but_no_growth(stack, has_csi_disk):
    set_up(stack, has_csi_disk=has_csi_disk, snapshots=["before"])
    error = "so scsi4 cannot move to another datastore; .*`qm delsnapshot 121 before`"
    assert_rejected(stack, cluster(volumes=VOLUMES | MOVED_LOGS), error)
    assert stack.up(cluster(diskSize=64)) == [UPDATE]


def test_restricted_tags_stop_a_disk_change_before_it_begins(stack, describe_site):
    describe_site(options={"user-tag-access": {"user-allow": "existing"}})
    set_up(stack)
    assert_rejected(stack, cluster(diskSize=64), r"needs its tags disk\.scsi0\.64\..* set User Tag Access to free")


def test_datastore_of_only_the_new_host_needs_a_second_update(stack, describe_site):
    block = {"content": ["images"]}
    stores = {"nfs": {"content": ["import", "images"], "shared": True}, "local-lvm": block}
    describe_site(hosts=["pve", "pve2"], datastores=stores | {"local-zfs": block | {"hosts": ["pve2"]}})
    set_up(stack)
    both = cluster(host="pve2", datastore="local-zfs")
    assert_rejected(stack, both, "local-zfs is not on pve, .* change `host` in one update, and the datastore")
    stack.up(cluster(host="pve2"))
    stack.up(both)
    assert (read(stack)["node"], volume_ids(stack)["scsi0"].partition(":")[0]) == ("pve2", "local-zfs")


def test_running_vm_is_stopped_for_an_offline_migration(stack, describe_site):
    describe_site(hosts=["pve", "pve2"], pciMappings={"gpu0": {"pve": 1, "pve2": 1}})
    platform, pci = {"pciMappings": ["gpu0"]}, [{"mapping": "gpu0"}]
    stack.up(cluster(platform, pci=pci))
    assert UPDATE in stack.up(cluster(platform, pci=pci, host="pve2"))
    assert (read(stack)["node"], read(stack)["running"]) == ("pve2", True)


def test_failed_disk_move_leaves_the_vm_running_with_all_its_disks(stack, warnings):
    set_up(stack, nextMove={"error": "No space left on device"})
    before = volume_ids(stack)
    with pytest.raises(pulumi.RunError, match=r"its disks could not be changed: .*No space left on device"):
        stack.up(cluster(volumes=MOVED_LOGS))
    assert (read(stack)["running"], volume_ids(stack)) == (True, before)
    assert "small-worker: its update has failed, so its VM was started again" in warnings


def test_vm_that_cannot_start_again_is_reported_as_off(stack, describe_site, warnings):
    describe_site(memory={"pve": 16384})
    with pytest.raises(StepError):
        stack.up(cluster(memory=16384))
    assert re.search("the VM of small-worker is off, and does not start: .*`qm start 121` on pve", str(warnings))


@PATHS
def test_restored_volume_gets_its_disk_back(stack, warnings, has_csi_disk):
    set_up(stack, has_csi_disk=has_csi_disk)
    before = volume_ids(stack)
    stack.up(cluster(volumes=ONLY_LOGS))
    stack.up(cluster(volumes=ONLY_LOGS | {"spool": {"slot": 7, "size": 100}}))
    assert volume_ids(stack)["scsi7"] != before["scsi2"]
    restored = cluster(volumes=VOLUMES | {"spool": {"slot": 7, "size": 100}})
    assert stack.up(restored) == [UPDATE]
    assert volume_ids(stack)["scsi2"] == before["scsi2"]
    assert f"small-worker: data gets its unused disk {before['scsi2']} back, with the data on it" in warnings
    stack.refresh()
    assert stack.preview(restored) == []


def test_volume_gets_no_empty_disk_beside_an_unused_one_of_unknown_origin(stack):
    with worker_vm(stack) as vm:
        disk = volumes.attached(vm)["scsi2"]
        volumes.detach(vm, "scsi2")
    stack.refresh()
    command = f"qm set 121 --scsi2 {volumes.volume_id(disk)},discard=on,iothread=1,serial=data,ssd=1"
    assert command in assert_rejected(stack, cluster(), "volumes.data: would get an empty disk")
    with worker_vm(stack) as vm:
        volumes.configure(vm, disk, is_running=True)
    stack.up(cluster())
    assert volume_ids(stack)["scsi2"] == volumes.volume_id(disk)


@pytest.mark.parametrize(
    ("detached", "added"), [(["scsi4", "scsi2"], {}), (["scsi4"], {"spool": {"slot": 7, "size": 100}})]
)
def test_error_does_not_guess_which_volume_an_unused_disk_belongs_to(stack, detached, added):
    with worker_vm(stack) as vm:
        for interface in detached:
            volumes.detach(vm, interface)
    stack.refresh()
    error = assert_rejected(stack, cluster(volumes=VOLUMES | added), "would get an empty disk")
    assert re.findall(r"--scsi\d (\S+),discard", error) == ["DISK", "DISK"]


def test_removed_volume_that_was_attached_again_by_hand_is_accepted(stack):
    disk = volumes.attached(read(stack))["scsi2"]
    stack.up(cluster(volumes=ONLY_LOGS))
    with worker_vm(stack) as vm:
        volumes.configure(vm, disk | {"serial": ""}, is_running=True)
    stack.up(cluster())
    assert volume_ids(stack)["scsi2"] == volumes.volume_id(disk)


def test_update_that_forgets_a_detached_disk_does_without_a_saved_plan(stack, tmp_path, monkeypatch):
    with worker_vm(stack) as vm:
        volumes.detach(vm, "scsi2")
    stack.refresh()
    for expected in (["removes a detached disk from the state"], []):
        request_report(tmp_path, monkeypatch)
        stack.up(cluster(volumes=ONLY_LOGS))
        assert list(reported().unplannable) == expected


def test_vm_without_its_system_disk_gets_no_empty_one(stack):
    with worker_vm(stack) as vm:
        volumes.detach(vm, "scsi0")
    stack.refresh()
    assert_rejected(stack, cluster(), "the VM of small-worker has lost its system disk scsi0")


def test_tagged_disks_are_compared_with_the_vm(stack, monkeypatch):
    set_up(stack)
    topology = cluster(volumes=VOLUMES | {"more": {"slot": 1, "size": 7}})  # only its tag records this disk
    stack.up(topology)
    with worker_vm(stack) as vm:
        volumes.move(vm, "scsi1", "local-zfs")
    assert stack.preview(topology) == []
    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.shared_vms.is_refreshing", lambda _: True)
    assert stack.up(topology) == [UPDATE]
    before = volume_ids(stack)
    assert before["scsi1"].startswith("local-lvm:")
    with worker_vm(stack) as vm:
        volumes.detach(vm, "scsi2")
    assert stack.up(topology) == [UPDATE]
    assert volume_ids(stack) == before


def test_vm_that_cannot_be_read_stops_only_its_own_change(stack, monkeypatch):
    observe_vm = observations.observe_vm

    async def fail_for_worker(client, host, vm_id):
        if vm_id == 121:
            raise ProxmoxError(500, "got timeout")
        return await observe_vm(client, host, vm_id)

    monkeypatch.setattr(observations, "observe_vm", fail_for_worker)
    assert_rejected(stack, cluster(diskSize=64), "the disks of small-worker cannot change, because they could not")
    for change in ({"cores": 4}, {"retire": True}):
        assert_rejected(stack, cluster(**change), "small-worker has a VM that could not be read .*got timeout")
    other = cluster()
    other["nodes"][0]["diskSize"] = 64
    assert [step.name for step in stack.up(other)] == ["small-controlplane"]


def test_host_that_does_not_answer_does_not_turn_off_the_checks_of_other_vms(stack, describe_site, monkeypatch):
    stores = {"nfs": {"content": ["import"]}, "local-lvm": {"content": ["images"]}, "fast": {"content": ["images"]}}
    describe_site(hosts=["pve", "pve2"], datastores=stores)
    stack.up(cluster(host="pve2"))
    list_datastores = Preflight._list_datastores

    def fail_for_second_host(self, host):
        if host == "pve2":
            raise QueryError("HTTP 595")
        return list_datastores(self, host)

    monkeypatch.setattr(Preflight, "_list_datastores", fail_for_second_host)
    typo = cluster({"datastore": "fsat"}, host="pve2")
    error = assert_rejected(stack, typo, "fsat cannot hold the disks of small-controlplane")
    assert "cannot check small-worker: HTTP 595" in error
    only_other = cluster({"datastore": "fast"}, host="pve2", datastore="local-lvm")
    assert [step.name for step in stack.up(only_other)] == ["small-controlplane"]


def test_last_check_names_each_part_that_the_vm_does_not_show():
    change = VmChange("pve2", cores=4, memory=8192, datastores={"scsi0": "b"}, sizes={"scsi0": 64}, detached=["scsi1"])
    old = {"cores": 2, "memory": "4096", "scsi0": "a:vm-1-disk-0,size=32G", "scsi1": "a:vm-1-disk-1,size=1G"}
    new = {"cores": 4, "memory": "8192", "scsi0": "b:vm-1-disk-0,size=64G"}
    assert list(change.differences(ObservedVm(1, "pve2", new))) == []
    assert list(change.differences(ObservedVm(1, "pve", old, pending=new))) == [
        "is on pve, and not on pve2",
        "has 2 cores, and not 4",
        "has 4096 MiB of memory, and not 8192",
        "has no disk scsi0 on b",
        "has no disk scsi0 of 64 GiB",
        "still has the disk scsi1",
    ]


def test_node_changes_its_address_only_while_ha_ignores_its_vm(stack, monkeypatch):
    def with_moving_worker(vms, queries, shared_vms, _):  # A real move needs a running cluster.
        return VmUpdates(vms, queries, shared_vms, [support.WORKER])

    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.platform.VmUpdates", with_moving_worker)
    set_up(stack, has_csi_disk=False, ha=True)
    assert_rejected(stack, cluster(cores=4), "cannot change its address .* `ha-manager set vm:121 --state ignored`")
    set_up(stack, has_csi_disk=False, ha="ignored")
    assert stack.up(cluster(cores=4)) == [UPDATE]
