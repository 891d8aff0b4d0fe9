"""Migrate a VM of the state file, as ``migrate_vm`` and PVE/QemuMigrate.pm in qemu-server 9.2.6 do."""

import asyncio
import re
import time
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import site, vm_state
from talos_stacks.simulator.fake_providers.proxmoxve.power import is_running
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store, check_idle, check_unlocked
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import unused, volume_id
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.settings import speed

_SECONDS = 10.0
_SECONDS_PER_LOCAL_DISK = 5.0
_SMALL_DISKS = {"efiDisk": ("efidisk0", "efi"), "tpmState": ("tpmstate0", "tpm")}
_POLL_INTERVAL = 0.05

Entry = Mapping[str, Any]


def volumes(vm: Entry) -> dict[str, str]:
    """Return the volume of each drive. A disk without a datastore is a device of the host."""
    has = vm["has"]
    found = {disk["interface"]: volume_id(disk) for disk in has["disks"]}
    found |= {f"unused{number}": volume_id(disk) for number, disk in enumerate(unused(vm).values())}
    for name, (drive, suffix) in _SMALL_DISKS.items():
        if has.get(name):
            found[drive] = f"{has[name]['datastoreId']}:vm-{has['vmId']}-{suffix}"
    if drive := has.get("initialization"):
        found[drive.get("interface", "ide2")] = f"{drive['datastoreId']}:vm-{has['vmId']}-cloudinit"
    return found


def local_volumes(vm: Entry) -> list[str]:
    """Return the volumes that only the VM's host has."""
    return [volume for volume in volumes(vm).values() if site.storage_scope("", volume.partition(":")[0]) == ""]


def local_isos(vm: Entry) -> dict[str, bool]:
    """Return whether each ISO on a local datastore is attached. ``snapshotIsos`` has those that only snapshots have."""
    isos = dict.fromkeys(vm.get("snapshotIsos", ()) if vm.get("snapshots") else (), False)
    if ":" in (inserted := get(vm["has"], "cdrom", "fileId") or ""):
        isos[inserted] = True
    return {iso: is_attached for iso, is_attached in isos.items() if not site.storage_scope("", iso.partition(":")[0])}


def is_in_snapshots(vm: Entry, volume: str) -> bool:
    """Return whether a volume is part of the VM's snapshots. Here, all are but unused and cloud-init drives."""
    is_unused = volume in map(volume_id, unused(vm).values())
    return bool(vm.get("snapshots")) and not is_unused and not volume.endswith("-cloudinit")


def may_replicate(vm: Entry, volume: str) -> bool:
    """Return False for a disk with ``replicate=0``."""
    return all(disk.get("replicate", True) for disk in vm["has"]["disks"] if volume_id(disk) == volume)


def missing_mappings(vm: Entry, target: str) -> list[str]:
    """Return the VM's PCI slots whose mapping has no device on a host."""
    missing = []
    for device in get(vm["has"], "hostpcis", default=[]):
        counts = site.pci_device_counts(device["mapping"]) if device.get("mapping") else None
        if counts is not None and not counts.get(target):
            missing.append(device["device"])
    return missing


async def migrate(store: Store, machines: SimulatorClient, number: str, target: str, timeout: float) -> None:
    """Migrate a VM, live if it runs. Raises ProviderError. The task goes on if this process ends or gives up."""
    vm = store.read()["vms"][number]
    vm["running"] = await is_running(vm, machines)
    check_unlocked(vm)
    check_idle(vm)
    for problem in _problems(vm, target):
        raise ProviderError(f"VM migrate: migration aborted: {problem}")
    seconds = _SECONDS + _SECONDS_PER_LOCAL_DISK * len(local_volumes(vm))
    with store.transaction() as state:
        if vm["running"]:
            vm_state.check_start({**vm["has"], "nodeName": target}, state)
        task = {"target": target, "ends": time.time() + seconds / speed()}
        state["vms"][number] |= {"running": vm["running"], "lock": "migrate", "migration": task}
    if seconds > timeout:
        raise ProviderError("VM migrate: timeout while waiting for task")
    while "migration" in store.read()["vms"][number]:
        await asyncio.sleep(_POLL_INTERVAL)
    # Proxmox VE does not compare the CPUs. The guest then uses an instruction that its new host lacks.
    has_host_cpu = get(vm["has"], "cpu", "type") in ("host", "max")
    if vm["running"] and vm["machine"] and has_host_cpu and site.cpu_of(vm["node"]) != site.cpu_of(target):
        await machines.power(vm["uuid"], "cycle")


async def recover(store: Store, machines: SimulatorClient, number: str, target: str, shared: Collection[str]) -> None:
    """Restart a VM on another host, as HA does once it has fenced the VM's own. ``shared`` adds shared datastores."""
    with store.transaction() as state:
        vm = state["vms"][number]
        if local := [volume for volume in local_volumes(vm) if volume.partition(":")[0] not in shared]:
            raise ProviderError(f"only {vm['node']} has its disk {local[0]}")
        vm_state.check_references({**vm["has"], "nodeName": target}, state)
        vm_state.check_start({**vm["has"], "nodeName": target}, state)
        was_running = vm["running"]
        vm |= {"node": target, "running": True}
    if vm["machine"]:
        await machines.power(vm["uuid"], "cycle" if was_running else "on")


def _problems(vm: Entry, target: str) -> Iterator[str]:
    """Yield why the task fails. A datastore or a host that is missing raises ProviderError."""
    has = vm["has"]
    for drive, volume in volumes(vm).items():
        if not volume.startswith("/"):
            site.check_disk(target, volume.partition(":")[0], drive)
    devices = get(has, "hostpcis", default=[])
    if local := [device["device"] for device in devices if not device.get("mapping")]:
        yield f"can't migrate VM which uses local devices: {', '.join(local)}"
    if missing := missing_mappings(vm, target):
        yield f"can't migrate to '{target}': missing mapped devices {', '.join(missing)}"
    if devices and vm["running"]:
        yield f"can't live migrate running VM which uses following mapped devices: {devices[0]['device']}"
    yield from _storage_problems(vm, target)
    for device in get(has, "networkDevices", default=[]):
        if vm["running"] and not site.has_bridge(target, device["bridge"]):
            yield f"bridge '{device['bridge']}' does not exist"


def _storage_problems(vm: Entry, target: str) -> Iterator[str]:
    if vm["running"] and vm.get("replication") and target not in vm["replication"]:
        yield "Cannot live-migrate replicated VM to node that is not a replication target"
    for iso in local_isos(vm):
        yield f"can't migrate local disk '{iso}': local cdrom image"
    for volume in local_volumes(vm):
        if problem := _volume_problem(vm, volume):
            yield f"can't migrate local disk '{volume}': {problem}"


def _volume_problem(vm: Entry, volume: str) -> str:
    if volume.startswith("/"):
        return "local file/device"
    if (owner := re.search(r"vm-(\d+)-", volume)) and int(owner[1]) != vm["has"]["vmId"]:
        return f"owned by other VM (owner = VM {owner[1]})"
    if not is_in_snapshots(vm, volume):
        return ""
    name = volume.partition(":")[0]
    kind, datastore = site.datastore_type(name), site.find_datastore(name)
    is_replicated = vm.get("replication") and kind == "zfspool" and may_replicate(vm, volume)
    if vm["running"] and not is_replicated:
        return "online storage migration not possible if non-replicated snapshot exists"
    is_plain_qcow2 = volume.endswith(".qcow2") and not (datastore and datastore.has_volume_chains)
    return "" if kind == "zfspool" or is_plain_qcow2 else "non-migratable snapshot exists"
