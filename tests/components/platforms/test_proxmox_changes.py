"""Changes to a cluster that is deployed on a fake Proxmox VE."""

from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CHECK_DELETION
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.proxmoxve.vm import Vm
from talos_stacks.simulator.fake_providers.resource import ProviderError
from tests.components.mocked import requests
from tests.components.platforms import proxmox as support
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.plugin import StepError
from tests.components.platforms.proxmox import AGENT, CSI_DISK, REPLACE, UPDATE, VOLUMES, WORKER, cluster, worker_vm
from tests.components.platforms.sites import SECRETS, Site
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

deployed = support.deployed
stack = support.stack
describe_site = support.describe_site
SMALL_DRIVES = ("efiDisk", "initialization", "tpmState")


def files(stack: Deployment) -> list[str]:
    return [key.rpartition("/")[2] for key in Store(stack.site.path).read()["files"]]


def as_released(stack: Deployment) -> None:
    """Change the stack and its site to what earlier releases created."""
    with Store(stack.site.path).transaction() as proxmox:
        for resource in stack.state.values():
            if resource["type"].endswith(":VmLegacy"):
                del resource["replacementTrigger"]
                for values in (resource["inputs"], resource["outputs"]):
                    values |= {"agent": {"enabled": True}, "stopOnDestroy": False}
                proxmox["vms"][resource["id"]]["has"]["agent"] = {"enabled": True}
            elif resource["type"].endswith(":File"):
                unique = resource["inputs"]["fileName"]
                plain = unique[unique.index("talos-") :]
                resource["id"] = resource["id"].replace(unique, plain)
                resource["inputs"] = {key: value for key, value in resource["inputs"].items() if "overwrite" not in key}
                resource["inputs"]["fileName"] = plain
                resource["outputs"] |= {"fileName": plain, "overwrite": True, "overwriteUnmanaged": False}
                proxmox["files"] = {key.replace(unique, plain): file for key, file in proxmox["files"].items()}


@pytest.mark.parametrize(
    ("worker", "errors"),
    [
        (
            {"volumes": {"files": VOLUMES["data"], "logs": {"slot": 5, "size": 200}}},
            [
                "nodes[1].volumes.files.slot: 2 is the slot of the volume data on small-worker, so files would get",
                "nodes[1].volumes.logs.slot: 5 is not the slot of this volume on small-worker",
            ],
        ),
        (
            {
                "volumes": {"logs": VOLUMES["logs"], "spool": {"slot": 9, "size": 5}},
                "networkDevices": [{"vlan": 7}, {"mac": "bc:24:11:00:00:02"}],
            },
            [
                "nodes[1].volumes.spool: cannot be added to small-worker while removing data",
                "nodes[1].networkDevices[1].mac: bc:24:11:00:00:02 is the MAC address that eth1 of small-worker keeps",
            ],
        ),
    ],
)
def test_device_cannot_take_over_another_device(stack: Deployment, worker: dict[str, Any], errors: list[str]) -> None:
    with pytest.raises(pulumi.RunError, match="2 errors; nothing was changed") as caught:
        stack.up(cluster(**worker))
    assert [error for error in errors if error not in str(caught.value)] == []


def test_disk_deleted_in_proxmox_is_created_again_empty(stack: Deployment) -> None:
    with worker_vm(stack) as vm:
        del vm["has"]["disks"][1]
    stack.refresh()
    assert stack.up(cluster()) == [UPDATE]
    with worker_vm(stack) as vm:
        paths = {disk["serial"]: disk["pathInDatastore"] for disk in vm["has"]["disks"][1:]}
    assert paths == {"data": "vm-121-disk-1", "logs": "vm-121-disk-2"}


def test_drift_of_attributes_that_force_replacement_replaces_nothing(stack: Deployment) -> None:
    with worker_vm(stack) as vm:
        vm["node"] = "pve2"
        vm["has"] |= {"bios": "seabios", "amdSev": {"type": "std"}}
        vm["has"]["tpmState"]["version"] = "v1.2"
        vm["has"]["efiDisk"]["type"] = "2m"
        vm["has"]["initialization"]["userDataFileId"] = "local:snippets/user.yaml"
    stack.refresh()
    assert stack.up(cluster()) == [UPDATE]
    with worker_vm(stack) as vm:
        assert (vm["has"]["bios"], vm["has"]["tpmState"]["version"], vm["node"]) == ("ovmf", "v1.2", "pve2")


@pytest.mark.parametrize("is_released", [False, True])
def test_firmware_change_in_the_stack_file_replaces_vm(stack: Deployment, is_released: bool) -> None:
    if is_released:
        as_released(stack)
    assert stack.up(cluster(bios="seabios", volumes={"files": VOLUMES["data"]})) == [REPLACE]
    inputs = stack.resource("VmLegacy", WORKER)["inputs"]
    assert inputs["stopOnDestroy"] and inputs["agent"]["waitForIp"]["disabled"] is True


def test_released_stack_keeps_its_vms_and_image_file(stack: Deployment) -> None:
    as_released(stack)
    before = files(stack)
    assert stack.up(cluster()) == [] and files(stack) == before


@pytest.mark.parametrize(
    "change",
    [
        lambda topology: topology["platform"].update(sharedDatastores=["nfs"]),
        lambda topology: topology.update(imageFactory="https://factory.example.net"),
    ],
    ids=["sharedDatastores", "imageFactory"],
)
def test_image_is_downloaded_again_without_touching_a_vm(stack: Deployment, change: Any) -> None:
    before, topology = files(stack), cluster()
    change(topology)
    assert {step.kind for step in stack.up(topology)} == {"File"}
    assert len(files(stack)) == 1 and files(stack) != before


def test_longer_timeout_applies_only_to_the_next_download(stack: Deployment) -> None:
    def download_timeouts() -> list[int]:
        return [item["outputs"]["uploadTimeout"] for item in stack.state.values() if item["type"].endswith(":File")]

    topology = cluster() | {"rollout": {"timeout": 7200}}
    assert [step for step in stack.up(topology) if step.kind == "File"] == []
    assert download_timeouts() == [3600]
    stack.up(topology | {"imageFactory": "https://factory.example.net"})
    assert download_timeouts() == [7200]


def test_scsi_controller_changes_in_place_and_stays_without_the_key(stack: Deployment) -> None:
    with worker_vm(stack) as vm:
        disks = vm["has"]["disks"]
    assert stack.up(cluster(scsiController="virtio-scsi-pci")) == [UPDATE]
    assert stack.up(cluster()) == []
    with worker_vm(stack) as vm:
        assert vm["has"]["scsiHardware"] == "virtio-scsi-pci"
        assert vm["has"]["disks"] == disks


def test_new_volume_needs_a_controller_that_shows_its_slot(stack: Deployment) -> None:
    with worker_vm(stack) as vm:
        vm["has"]["scsiHardware"] = "pvscsi"
    stack.refresh()
    assert stack.preview(cluster()) == []
    volumes = VOLUMES | {"more": {"slot": 9, "size": 1}}
    with pytest.raises(
        pulumi.RunError, match=r"volumes.more: cannot be added .* pvscsi; set the node's scsiController"
    ):
        stack.preview(cluster(volumes=volumes))
    assert stack.preview(cluster(volumes=volumes, scsiController="virtio-scsi-pci")) == [UPDATE]


def test_download_that_the_state_missed_is_repeated(stack: Deployment) -> None:
    stack.state = {urn: resource for urn, resource in stack.state.items() if not resource["type"].endswith(":File")}
    assert [(step.operation, step.kind) for step in stack.up(cluster())] == [("create", "File")]


@pytest.mark.parametrize(
    ("vm_id", "owner"), [(111, "small-controlplane on pve"), (500, "CT500 on pve2")], ids=["vm", "container"]
)
def test_vm_stays_if_its_new_id_is_taken(stack: Deployment, describe_site: Any, vm_id: int, owner: str) -> None:
    describe_site(containers={500: "pve2"})
    topology = cluster(vmId=vm_id)
    topology["nodes"][0]["vmId"] = 112
    with pytest.raises(pulumi.RunError, match=rf"nodes\[1\].vmId: {vm_id} already exists as {owner}; set a free vmId"):
        stack.up(topology)
    assert stack.site.machines.calls == []


def test_second_stack_with_the_same_vm_ids_fails_its_preview(stack: Deployment) -> None:
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\].vmId: 121 already exists as small-worker on pve") as caught:
        Deployment(stack.site, "other").preview(cluster() | {"name": "other"})
    assert "may be in use, so keep it" in str(caught.value) and "delete" not in str(caught.value)


def test_vm_is_not_replaced_on_a_host_without_its_datastore(stack: Deployment, describe_site: Any) -> None:
    stores = {"nfs": {"content": ["import"]}, "local-lvm": {"content": ["images"], "hosts": ["pve"]}}
    describe_site(hosts=["pve", "pve2"], datastores=stores)
    error = "platform.datastore: local-lvm cannot hold the disks of small-worker on pve2"
    with pytest.raises(pulumi.RunError, match=error):
        stack.preview(cluster(host="pve2"), replace=[stack.resource("VmLegacy", WORKER)["urn"]])
    with pytest.raises(pulumi.RunError, match="pve9 is not in the Proxmox cluster, so small-worker cannot be created"):
        stack.up(cluster(host="pve9", vmId=500))
    assert stack.site.machines.calls == []


def test_vm_that_cannot_start_is_replaced_next_time(stack: Deployment, describe_site: Any) -> None:
    topology = cluster()
    topology["nodes"].append(small_cluster("proxmox")["nodes"][1] | {"name": "added", "address": "10.30.0.122"})
    describe_site(memory={"pve": 8192})
    with pytest.raises(StepError, match="pve cannot allocate the memory"):
        stack.up(topology)
    describe_site(memory={"pve": 16384})
    assert stack.up(topology) == [Step("replace", "VmLegacy", "added")]
    assert stack.site.machines.calls == [("create", "added")]


def test_resize_that_leaves_the_vm_off_fails_until_it_fits(stack: Deployment, describe_site: Any) -> None:
    larger = cluster(memory=16384)
    describe_site(memory={"pve": 16384})
    with pytest.raises(StepError, match="pve cannot allocate the memory"):
        stack.up(larger)
    with pytest.raises(pulumi.RunError, match=r"(?s)nothing was changed.*pve cannot allocate the memory"):
        stack.up(larger)
    stack.refresh()
    with pytest.raises(StepError, match="pve cannot allocate the memory"):
        stack.up(larger)
    describe_site(memory={"pve": 32768})
    stack.refresh()
    assert stack.up(larger) == [UPDATE]
    with worker_vm(stack) as vm:
        assert vm["running"] and vm["has"]["memory"]["dedicated"] == 16384


def test_hung_vm_is_deleted_at_the_first_attempt(stack: Deployment) -> None:
    with worker_vm(stack) as vm:
        vm["hung"] = True
    stack.destroy()
    assert Store(stack.site.path).read()["vms"] == {}


def test_cluster_named_talos_has_no_permanent_diff(tmp_path: Path) -> None:
    stack, topology = Deployment(Site("proxmox", tmp_path)), cluster() | {"name": "talos"}
    stack.up(topology)
    assert stack.preview(topology) == []


def has_agent_without_wait(stack):
    agent = stack.resource("VmLegacy", WORKER)["outputs"]["agent"]
    return (agent["enabled"], agent["waitForIp"]) == (True, {"disabled": True})


def test_added_guest_agent_is_not_waited_for(tmp_path: Path) -> None:
    stack = Deployment(Site("proxmox", tmp_path))
    stack.up(cluster() | {"images": {}})
    assert UPDATE in stack.up(cluster())
    assert has_agent_without_wait(stack)


@pytest.mark.parametrize("is_released", [False, True])
def test_agent_device_outlives_the_extension_without_a_wait(stack: Deployment, is_released: bool) -> None:
    if is_released:
        as_released(stack)
    assert (UPDATE in stack.up(cluster() | {"images": {}})) is is_released
    assert has_agent_without_wait(stack)


def test_disk_of_a_csi_driver_is_never_detached(stack):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
    assert stack.up(cluster()) == []
    stack.refresh()
    assert stack.up(cluster(cores=4)) == [UPDATE]
    with pytest.raises(pulumi.RunError, match="slot: 9 is taken: small-worker has the disk local-lvm:vm-9999-pvc-1"):
        stack.up(cluster(cores=4, volumes=VOLUMES | {"more": {"slot": 9, "size": 1}}))
    with worker_vm(stack) as vm:
        assert vm["has"]["disks"][-1] == CSI_DISK


def attached(stack):
    with worker_vm(stack) as vm:
        return {disk["interface"]: (disk["datastoreId"], disk["size"]) for disk in vm["has"]["disks"]}


def test_disks_change_beside_one_that_the_stack_does_not_own(stack):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
    more = {"more": {"slot": 1, "size": 7}}
    stack.up(cluster(volumes=VOLUMES | more))
    last = cluster(diskSize=64, volumes={"data": {"slot": 2, "size": 150, "datastore": "local-zfs"}, **more})
    assert stack.up(last) == [UPDATE]
    assert stack.preview(last) == []
    stack.refresh()
    assert stack.preview(last) == []
    local = {"scsi0": ("local-lvm", 64), "scsi1": ("local-lvm", 7), "scsi9": ("local-lvm", 1)}
    assert attached(stack) == {**local, "scsi2": ("local-zfs", 150)}
    with worker_vm(stack) as vm:
        assert CSI_DISK in vm["has"]["disks"]
    with pytest.raises(pulumi.RunError, match=r"more.size: 5 is less than the current size on small-worker \(7\)"):
        stack.preview(cluster(diskSize=64, volumes={"more": {"slot": 1, "size": 5}}))


def test_disk_that_a_drain_detaches_is_not_attached_again(stack, monkeypatch):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)

    async def drain(self, name, update):
        with worker_vm(stack) as vm:
            vm["has"]["disks"].remove(CSI_DISK)
        return []

    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.updates.VmUpdates.obstacles", drain)
    assert stack.up(cluster(diskSize=64)) == [UPDATE]
    assert [size for _, size in attached(stack).values()] == [64, 100, 200]


@pytest.mark.parametrize("listed", [(), ("logs",), ("data", "logs")])
def test_disks_without_serial_numbers_are_adopted_as_they_are(stack, listed):
    with worker_vm(stack) as vm:
        for disk in vm["has"]["disks"]:
            disk["serial"] = ""
        before = vm["has"]["disks"]
    del stack.state[stack.resource("VmLegacy", WORKER)["urn"]]
    volumes = {name: VOLUMES[name] for name in listed}
    with pytest.raises(pulumi.RunError, match=r"volumes.logs.size: 201 does not match small-worker, which has 200"):
        stack.preview(cluster(adopt=True, vmId=121, volumes=volumes | {"logs": {"slot": 4, "size": 201}}))
    stack.up(cluster(adopt=True, vmId=121, volumes=volumes))
    assert stack.up(cluster(volumes=volumes)) == []
    with worker_vm(stack) as vm:
        assert vm["has"]["disks"] == before
    assert stack.up(cluster(volumes=volumes, diskSize=64)) == [UPDATE]
    assert [size for _, size in attached(stack).values()] == [64, 100, 200]


@pytest.mark.parametrize("is_first_update", [True, False])
def test_unfinished_import_detaches_no_disk(stack, is_first_update):
    resource = stack.resource("VmLegacy", WORKER)
    if is_first_update:
        del stack.state[next(urn for urn, item in stack.state.items() if item["type"] == tokens.KUBECONFIG)]
    else:
        resource["outputs"]["tags"] = []
    resource["protect"] = True
    del resource["inputs"]["disks"][0]["importFrom"]
    volumes = {"data": VOLUMES["data"]}
    with pytest.raises(pulumi.RunError, match="would lose scsi4; restore `adopt` and finish the import"):
        stack.up(cluster(volumes=volumes))
    stack.up(cluster(adopt=True, vmId=121, volumes=volumes))
    assert stack.up(cluster(volumes=volumes)) == []
    assert "scsi4" in attached(stack)


def test_disks_do_not_change_without_an_api_token(stack, monkeypatch):
    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.queries.is_token", lambda token: False)
    with pytest.raises(pulumi.RunError, match="detaches every disk that the stack file does not list"):
        stack.up(cluster(diskSize=64))
    assert stack.up(cluster()) == []


def test_disk_that_was_moved_by_hand_stays_when_a_disk_grows(stack):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
        vm["has"]["disks"][1]["datastoreId"] = "local-zfs"
    assert stack.up(cluster(diskSize=64)) == [UPDATE]
    disks = attached(stack)
    assert (disks["scsi0"], disks["scsi2"]) == (("local-lvm", 64), ("local-zfs", 100))


def test_disk_that_is_attached_after_an_import_changes_nothing(stack):
    del stack.state[stack.resource("VmLegacy", WORKER)["urn"]]
    topology = cluster(adopt=True, vmId=121)
    stack.up(topology)
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
    assert stack.preview(topology) == []
    stack.refresh()
    assert stack.preview(topology) == []


def test_device_options_that_the_stack_file_cannot_set_are_kept(stack):
    with worker_vm(stack) as vm:
        vm["has"]["disks"][1] |= {"backup": False, "cache": "writeback"}
        vm["has"]["networkDevices"][1]["firewall"] = True
    stack.refresh()
    assert stack.preview(cluster()) == []


@pytest.mark.parametrize(
    ("setting", "worker", "error"),
    [
        ({"lock": "backup"}, {"cores": 4}, r"has a locked VM \(backup\)"),
        ({"node": "pve2"}, {"cores": 4}, "has its VM on pve2, but the state says pve"),
        ({"protection": True}, {"volumes": {"data": VOLUMES["data"]}}, "has a protected VM, which cannot lose a disk"),
        ({"protection": True}, {"retire": True}, "has a protected VM, which cannot be deleted"),
        ({"protection": True}, {"bios": "seabios"}, "has a protected VM, which cannot be deleted"),
    ],
)
@pytest.mark.parametrize("run", [Deployment.preview, Deployment.up])
def test_what_proxmox_would_reject_stops_before_any_step(stack, setting, worker, error, run):
    with worker_vm(stack) as vm:
        (vm["has"] if "protection" in setting else vm).update(setting)
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match=f"small-worker {error}"):
        run(stack, cluster(**worker))
    assert stack.site.path.read_text() == before


def test_protected_vm_can_be_resized_but_not_destroyed(stack, tmp_path, monkeypatch):
    with worker_vm(stack) as vm:
        vm["has"]["protection"] = True
    assert stack.up(cluster(cores=4)) == [UPDATE]
    monkeypatch.setenv(CHECK_DELETION, "yes")
    request_report(tmp_path, monkeypatch)
    with pytest.raises(pulumi.RunError, match="stopped after the deletion check"):
        stack.preview(cluster(cores=4))
    (obstacle,) = reported().deletion_obstacles
    assert obstacle.startswith("small-worker has a protected VM")


def test_names_that_the_host_lacks_are_reported_at_once(stack, describe_site):
    stores = {"nfs": {"content": ["import"]}, "local-lvm": {"content": ["images"]}}
    describe_site(datastores=stores, bridges=["vmbr0"], pciMappings={"gpu0": {"pve2": 1}})
    platform = {"datastore": "fast", "bridge": "vmbr7", "pciMappings": ["gpu0"]}
    with pytest.raises(pulumi.RunError, match="no VM was changed") as caught:
        stack.up(cluster(platform, pci=[{"mapping": "gpu0"}]))
    assert [line.partition("; ")[0] for line in str(caught.value).splitlines()[-4:]] == [
        "  platform.datastore: fast cannot hold the disks of small-controlplane on pve",
        "  platform.bridge: vmbr7 is not a bridge on pve",
        "  platform.datastore: fast cannot hold the disks of small-worker on pve",
        "  nodes[1].pci[0].mapping: gpu0 is not a PCI mapping with a device on pve",
    ]


def test_small_disks_move_with_the_system_disk_and_not_alone(stack, describe_site):
    files, block = {"content": ["images", "import"], "shared": True}, {"content": ["images"]}
    describe_site(datastores={"nfs": files, "directory": files, "local-lvm": block, "local-zfs": block})
    for datastore in ("directory", "local-zfs"):  # the cloud-init drive is a qcow2 file on the first
        topology = cluster({"datastore": datastore})
        assert UPDATE in stack.up(topology)
        with worker_vm(stack) as vm:
            assert {vm["has"][name]["datastoreId"] for name in ("efiDisk", "initialization", "tpmState")} == {datastore}
            vm["has"]["initialization"]["fileFormat"] = "qcow2" if datastore == "directory" else ""
        stack.refresh()
        assert stack.up(topology) == []
    with worker_vm(stack) as vm:  # as an earlier release left them
        vm["has"]["efiDisk"]["datastoreId"] = vm["has"]["initialization"]["datastoreId"] = "local-lvm"
    stack.refresh()
    assert stack.preview(topology) == []


def drive_datastores(stack):
    with worker_vm(stack) as vm:
        return {drive["datastoreId"] for drive in (vm["has"]["disks"][0], *map(vm["has"].get, SMALL_DRIVES))}


@pytest.mark.parametrize(("moved", "datastore"), [("disks", "local-zfs"), ("initialization", "local-lvm")])
def test_interrupted_datastore_move_is_finished_or_undone_behind_a_drain(stack, monkeypatch, moved, datastore):
    def target(name):
        volumes = {key: volume | {"datastore": "local-lvm"} for key, volume in VOLUMES.items()}
        return cluster(datastore=name, volumes=volumes)

    with monkeypatch.context() as patch, pytest.raises(StepError, match="killed"):
        patch.setattr(Vm, "update", AsyncMock(side_effect=ProviderError("killed")))
        stack.up(target("local-zfs"))
    with worker_vm(stack) as vm:
        drive = vm["has"]["disks"][0] if moved == "disks" else vm["has"][moved]
        drive["datastoreId"] = "local-zfs"
    stack.refresh()
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    assert stack.preview(target(datastore)) == stack.up(target(datastore)) == [UPDATE]
    assert [warning for warning in warnings if warning.startswith("datastore: ")] != []
    assert drive_datastores(stack) == {datastore}
    assert stack.preview(target(datastore)) == []


def test_cache_mode_of_a_tagged_disk_stays_without_its_key(stack):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
    volumes = VOLUMES | {"more": {"slot": 1, "size": 7}}  # only its tag records this disk
    stack.up(cluster(volumes=volumes, diskCache="writeback"))
    assert stack.up(cluster(volumes=volumes)) == []
    assert stack.preview(cluster(volumes=volumes, diskCache="writeback")) == []
    assert stack.preview(cluster(volumes=volumes, diskCache="unsafe")) == [UPDATE]


@pytest.mark.parametrize("worker", [{"retire": True}, {"cores": 4}])
def test_guest_that_has_got_the_id_of_a_deleted_vm_is_left_alone(stack, worker):
    with worker_vm(stack) as vm:
        vm.update(name="database", pool=None)
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match="small-worker has the VM ID 121, but that guest is named database"):
        stack.up(cluster(**worker))
    assert stack.site.path.read_text() == before


def test_vm_that_was_renamed_in_its_pool_can_change(stack):
    with worker_vm(stack) as vm:
        vm["name"] = "renamed"
    assert stack.preview(cluster(cores=4)) == [UPDATE]


def test_vm_with_seabios_ignores_nothing_in_an_efi_disk():
    request = requests(cluster(bios="seabios"), secrets=SECRETS, preview=True)["VmLegacy", WORKER]
    assert [path for path in request.ignoreChanges if path.startswith("efiDisk")] == []


def test_pool_name_must_start_with_a_letter_unless_the_pool_exists(stack):
    with pytest.raises(pulumi.RunError, match=r"platform\.pool: 3node cannot name a new resource pool"):
        stack.preview(cluster({"pool": "3node"}))
    pool = stack.resource("PoolLegacy", "pool")
    pool["id"] = pool["inputs"]["poolId"] = pool["outputs"]["poolId"] = "3node"
    assert {step.kind for step in stack.preview(cluster({"pool": "3node"}))} == {"File", "VmLegacy"}
    with pytest.raises(pulumi.RunError, match='"a b" is not a pool name'):
        stack.preview(cluster({"pool": "a b"}))


@pytest.mark.parametrize("images", [AGENT, {}], ids=["with agent", "without agent"])
def test_import_neither_stops_a_vm_nor_announces_a_reboot(tmp_path, monkeypatch, images):
    first, warnings = Deployment(Site("proxmox", tmp_path)), []
    first.up(cluster() | {"images": images})
    with Store(first.site.path).transaction() as proxmox:
        proxmox["pools"].clear()
        proxmox["vms"]["121"]["has"] |= {"serialDevices": [], **({} if images else {"agent": None})}
    first.site.machines.calls.clear()
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    topology, stack = cluster(adopt=True, vmId=121) | {"images": images}, Deployment(first.site)
    topology["nodes"][0] |= {"adopt": True, "vmId": 111}
    stack.preview(topology)
    assert Step("import", "VmLegacy", WORKER) in stack.up(topology)
    for node in topology["nodes"]:
        del node["adopt"]
    assert (stack.site.machines.calls, warnings, stack.up(topology)) == ([], [], [])


def test_deleted_vm_needs_a_refresh_before_its_node_retires(stack):
    with Store(stack.site.path).transaction() as proxmox:
        del proxmox["vms"]["121"]
    with pytest.raises(pulumi.RunError, match=r"small-worker has no VM 121 .* run `talos-stacks pulumi refresh`"):
        stack.preview(cluster(retire=True))
    with pytest.raises(StepError, match=r"121\.conf' does not exist"):
        stack.destroy()
