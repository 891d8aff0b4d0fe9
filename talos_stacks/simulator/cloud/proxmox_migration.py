"""The answers of the Proxmox VE API that decide whether and how a VM can migrate."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site, vm_migration
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.store import State


def preconditions(vm: Mapping[str, Any], target: str, *, running: bool) -> dict[str, Any]:
    """Return what ``migrate_vm_precondition`` in PVE/API2/Qemu.pm reports, for one target."""
    snapshots = {"referenced_in_snapshot": dict.fromkeys(vm.get("snapshots", ()), 1)}
    unused = {volume for drive, volume in vm_migration.volumes(vm).items() if drive.startswith("unused")}
    disks = []
    for volume in vm_migration.local_volumes(vm):
        disk: dict[str, Any] = {
            "volid": volume,
            "cdrom": int(volume.endswith("-cloudinit")),
            "is_attached": int(volume not in unused),
            "is_unused": int(volume in unused),
            "replicate": int(vm_migration.may_replicate(vm, volume)),
        }
        disks.append(disk | snapshots if vm_migration.is_in_snapshots(vm, volume) else disk)
    for iso, is_attached in vm_migration.local_isos(vm).items():
        disk = {"volid": iso, "cdrom": 1, "is_attached": int(is_attached), "is_unused": 0, "replicate": 1}
        disks.append(disk | snapshots if iso in vm.get("snapshotIsos", ()) and vm.get("snapshots") else disk)
    devices = get(vm["has"], "hostpcis", default=[])
    mapped = {device["device"]: {"name": device["mapping"]} for device in devices if device.get("mapping")}
    missing = vm_migration.missing_mappings(vm, target)
    return {
        "running": int(running),
        "local_disks": disks,
        "local_resources": [device["device"] for device in devices if running or device["device"] not in mapped],
        "mapped-resource-info": mapped,
        "not_allowed_nodes": {target: {"unavailable-resources": missing} if missing else {}},
    }


def replication_jobs(state: State) -> list[dict[str, Any]]:
    """Return a job for each host in a VM's ``replication``."""
    jobs = []
    for number, vm in state["vms"].items():
        jobs += [{"guest": int(number), "target": host} for host in vm.get("replication", ())]
    return jobs


def permissions(path: str) -> dict[str, dict[str, int]]:
    """Return which of the privileges for a migration, a deletion and tags the token has."""
    names = ("Sys.Audit", "Sys.Console", "Sys.Modify", "VM.Allocate", "VM.Audit", "VM.Migrate", "VM.PowerMgmt")
    return {path: {name: 1 for name in names if not site.lacks_privilege(name)}}
