"""What a command's preview learns about the VMs that change, and how the plan words it."""

import pytest
from talos_stacks.components.update import machines as machines_module

from talos_stacks.state.machine_changes import describe_change, describe_deleted_disks
from tests.components.platforms import proxmox as support
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.proxmox import CSI_DISK, VOLUMES, WORKER, cluster, worker_vm
from tests.components.platforms.sites import Site
from tests.docs.outputs import assert_documented
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

deployed = support.deployed
stack = support.stack
LOGS = {"logs": VOLUMES["logs"]}


@pytest.fixture
def preview(tmp_path, monkeypatch):
    """Return the machines that the preview of a command reports."""

    def run(stack, topology):
        with monkeypatch.context() as patch:
            request_report(tmp_path, patch)
            stack.preview(topology)
            return reported().machines

    return run


def volume_at(stack, interface):
    with worker_vm(stack) as vm:
        disk = next(disk for disk in vm["has"]["disks"] if disk["interface"] == interface)
    return f"{disk['datastoreId']}:{disk['pathInDatastore']}"


def test_only_a_changed_vm_is_read_and_shown_with_old_and_new_values(stack, preview):
    assert preview(stack, cluster()) == {}
    assert preview(stack, cluster(memory=8192))[WORKER].new.memory == 8192
    with worker_vm(stack) as vm:
        vm["has"]["cpu"]["cores"], vm["has"]["memory"]["dedicated"] = 3, 5000  # The state has neither.
    removed = volume_at(stack, "scsi2")
    machines = preview(stack, cluster(cores=6, cpu="x86-64-v3", diskSize=640, volumes=LOGS))
    assert list(machines) == [WORKER]
    assert_documented("proxmox-change", "\n".join(describe_change(machines[WORKER])))
    assert describe_change(machines[WORKER]) == [
        "VM 121 on pve: 3 -> 6 cores, 5000 MiB of memory",
        "cpu: x86-64-v2-AES -> x86-64-v3",
        "system disk at scsi0: 32 -> 640 GiB on local-lvm",
        "logs at scsi4: 200 GiB on local-lvm",
        f"data at scsi2: detached (100 GiB, {removed}); its data stays as an unused disk",
    ]


def test_new_and_replaced_vms_name_their_pci_devices(stack, preview):
    settings = {"cores": 8, "memory": 16384, "vmId": 141, "pci": [{"mapping": "gpu0"}]}
    grown = cluster()
    grown["nodes"].append({"name": "gpu", "role": "worker", "address": "10.30.0.141", **settings})
    assert_documented("gpu-plan", "\n".join(describe_change(preview(stack, grown)["gpu"])))
    replaced = preview(stack, cluster(**settings))[WORKER]
    assert replaced.is_replaced and "pci: gpu0" in describe_change(replaced)


def test_restored_volume_is_not_shown_as_empty(stack, preview):
    removed = volume_at(stack, "scsi2")
    stack.up(cluster(volumes=LOGS))
    lines = describe_change(preview(stack, cluster())[WORKER])
    assert f"data at scsi2: the existing disk {removed}, 100 GiB on local-lvm" in lines


def test_deletion_lists_tagged_and_unused_disks_but_no_csi_volume(stack, preview):
    with worker_vm(stack) as vm:
        vm["has"]["disks"].append(CSI_DISK)
    unused = volume_at(stack, "scsi2")
    stack.up(cluster(volumes=LOGS))
    volumes = {**LOGS, "pgdata": {"slot": 1, "size": 500}}
    assert "pgdata at scsi1: new and empty, 500 GiB on local-lvm" in describe_change(
        preview(stack, cluster(volumes=volumes))[WORKER]
    )
    stack.up(cluster(volumes=volumes))
    for changed in (cluster(volumes=volumes, retire=True), cluster(volumes=volumes, vmId=1121)):
        change = preview(stack, changed)[WORKER]
        assert {disk.name for disk in change.deleted_disks} == {"system disk", "logs", "pgdata", ""}
        listed = describe_deleted_disks(change.old)
        assert f"pgdata (scsi1, 500 GiB, {volume_at(stack, 'scsi1')})" in listed and "pvc" not in listed
        assert listed.endswith(f" and an unused disk (unused0, {unused})")
    assert describe_change(change)[0].startswith("VM 121 -> 1121 on pve: ")


def test_new_vm_is_shown_with_its_values(tmp_path, preview):
    lines = describe_change(preview(Deployment(Site("proxmox", tmp_path)), cluster())[WORKER])
    assert lines[:2] == ["VM 121 on pve: 2 cores, 4096 MiB of memory", "system disk at scsi0: new, 32 GiB on local-lvm"]


@pytest.mark.parametrize(
    ("settings", "resized"),
    [({}, []), ({"diskSize": 640}, []), ({"memory": 8192}, [WORKER]), ({"cpu": "x86-64-v3"}, [WORKER])],
)
def test_update_knows_the_resized_vms_before_their_hooks_run(stack, monkeypatch, settings, resized):
    create_rollout, found = machines_module._create_rollout, []

    async def create_and_ask(*arguments):
        rollout = await create_rollout(*arguments)
        found.append(await rollout._preparation._find_resized())
        return rollout

    monkeypatch.setattr(machines_module, "_create_rollout", create_and_ask)
    stack.up(cluster(**settings))
    assert found == [resized]
