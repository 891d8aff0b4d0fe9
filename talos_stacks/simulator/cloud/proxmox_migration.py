"""The answers of the Proxmox VE API that decide whether and how a VM can migrate."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site, vm_migration
from talos_stacks.simulator.fake_providers.resource import get


def preconditions(vm: Mapping[str, Any], target: str, *, running: bool) -> dict[str, Any]:
    """Return what ``migrate_vm_precondition`` in PVE/API2/Qemu.pm reports, for one target."""
    disks = []
    for volume in vm_migration.local_volumes(vm):
        is_cdrom = volume.endswith("-cloudinit")
        disk: dict[str, Any] = {"volid": volume, "cdrom": int(is_cdrom)}
        if vm.get("snapshots") and not is_cdrom:
            disk["referenced_in_snapshot"] = dict.fromkeys(vm["snapshots"], 1)
        disks.append(disk)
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


def datastores(host: str) -> list[dict[str, Any]]:
    """Return the status of a host's datastores."""
    return [
        {"storage": name, "type": site.datastore_type(name), "content": ",".join(sorted(store.content)), "active": 1}
        for name, store in site.datastores_of(host).items()
    ]


def permissions(path: str) -> dict[str, dict[str, int]]:
    """Return which of the privileges for a migration the token has."""
    return {path: {name: 1 for name in ("Sys.Audit", "Sys.Console", "VM.Migrate") if not site.lacks_privilege(name)}}
