"""What decides whether a VM migrates live, offline or not at all. The answers have the format of Proxmox VE's."""

from dataclasses import replace

import pytest

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.platforms.proxmox.migration_rules import HostFacts, MigrationFacts, obstacles, reasons_to_stop
from talos_stacks.state.machine_changes import reboot_causes
from talos_stacks.state.proxmox import VmMigration

DATASTORES = {
    name: {"type": kind, "content": "images,rootdir", "active": 1}
    for name, kind in (("thin", "lvmthin"), ("tank", "zfspool"), ("files", "dir"))
}
SOURCE = HostFacts("pve1", DATASTORES, ["vmbr0"], "EPYC")
TARGET = replace(SOURCE, name="pve2")
GPU = {"local_resources": ["hostpci0"], "mapped-resource-info": {"hostpci0": {"name": "gpu"}}}


def facts(config=None, answer=None, is_running=True, **changes):
    defaults = {"cpu": "x86-64-v2-AES", "scsi0": "thin:vm-121-disk-0,size=32G", "net0": "virtio=BC:24,bridge=vmbr0"}
    disks = [{"volid": "thin:vm-121-disk-0"}, {"volid": "thin:vm-121-cloudinit", "cdrom": 1}]
    preconditions = {"local_disks": disks, "local_resources": [], **(answer or {})}
    vm = ObservedVm(121, "pve1", defaults | (config or {}), is_running=is_running)
    found = MigrationFacts("w-1", vm, preconditions, SOURCE, TARGET, None, False, [], [])
    return replace(found, **changes)


def disk(volume, **attributes):
    return {"local_disks": [{"volid": volume, **attributes}]}


def snapshot(volume):
    return disk(volume, referenced_in_snapshot={"before": 1})


def objection(**objections):
    return {"not_allowed_nodes": {"pve2": objections}}


@pytest.mark.parametrize(
    "vm",
    [
        facts(),
        facts({"cpu": "host"}),
        facts(target=replace(TARGET, cpu="Xeon")),
        facts({"scsi9": "ceph:vm-9999-pvc-1"}),
        facts(answer={"mapped-resource-info": {"hostpci0": {"name": "vgpu", "live-migration": 1}}}),
        facts(answer=snapshot("tank:vm-121-disk-0"), replication_targets=["pve2"]),
        facts(ha_state="started", may_command_ha=True),
    ],
)
def test_vm_migrates_live(vm):
    assert (reasons_to_stop(vm), list(obstacles(vm))) == ([], [])


@pytest.mark.parametrize(
    ("vm", "reason"),
    [
        (facts(is_running=False), "it is stopped"),
        (facts(answer=GPU), "it uses hostpci0"),
        (facts(answer={"local_resources": ["amd-sev"]}), "it uses amd-sev"),
        (facts({"cpu": "flags=+aes,cputype=host"}, target=replace(TARGET, cpu="Xeon")), "its CPU type is host"),
        (facts({"cpu": "max"}, source=replace(SOURCE, cpu=None), target=replace(TARGET, cpu=None)), "type is max"),
        (facts(answer=snapshot("tank:vm-121-disk-0")), "a snapshot"),
        (facts(answer=snapshot("files:121/vm-121-disk-0.qcow2")), "a snapshot"),
        (facts(replication_targets=["pve3"]), "replicated, but not to pve2"),
        (facts(target=replace(TARGET, bridges=["vmbr1"])), "lacks its current bridge vmbr0"),
    ],
)
def test_vm_migrates_offline(vm, reason):
    assert reason in " ".join(reasons_to_stop(vm))
    assert list(obstacles(vm)) == []


@pytest.mark.parametrize(
    ("vm", "problem"),
    [
        (facts(target=replace(TARGET, datastores={"thin": DATASTORES["thin"] | {"active": 0}})), "datastore thin"),
        (facts(answer=objection(unavailable_storages=["hidden"])), "datastore hidden"),
        (facts(answer=snapshot("thin:vm-121-disk-0")), "snapshot before from thin"),
        (facts(answer=disk("files:iso/talos.iso", cdrom=1)), "local CD-ROM"),
        (facts(answer=disk("/dev/disk/by-id/ata-1")), "the host's disk"),
        (facts(answer=disk("files:9999/vm-9999-pvc-1.raw")), "belongs to VM 9999"),
        (facts(answer=disk("tank:base-900-disk-0/vm-121-disk-0")), "linked clone"),
        (facts(answer={"local_resources": ["usb0"]}), "the host's device usb0"),
        (facts(answer=GPU | objection(**{"unavailable-resources": ["hostpci0"]})), "mapping gpu has no device"),
        (facts(ha_state="started"), "lacks Sys.Console"),
        (facts(answer=GPU, ha_state="started"), "must be off"),
        (facts(answer={"dependent-ha-resources": ["vm:111"]}, ha_state="started"), "vm:111 with it"),
        (facts(answer=objection(**{"blocking-ha-resources": [{"sid": "vm:111"}]}), ha_state="started"), "HA rule"),
    ],
)
def test_vm_cannot_migrate(vm, problem):
    ((found, _),) = obstacles(vm)
    assert problem in found


@pytest.mark.parametrize(("reboot", "causes"), [(False, set()), (True, {"host"})])
def test_only_an_offline_migration_powers_off_and_its_inputs_then_have_no_effect(reboot, causes):
    migrated = {"nodeName": "pve2", "migrate": True, "reboot": reboot}
    assert reboot_causes({"nodeName": "pve1"}, migrated, {}) == causes
    assert VmMigration.of(migrated, migrated) is None
