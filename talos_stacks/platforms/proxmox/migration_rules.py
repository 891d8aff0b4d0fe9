"""Decide whether Proxmox VE can migrate a VM, and whether the VM can keep running meanwhile.

The rules are those of ``migrate_vm`` in PVE/API2/Qemu.pm and of ``prepare`` and ``scan_local_volumes`` in
PVE/QemuMigrate.pm (qemu-server 9.2.6). The provider migrates first, with every disk on its datastore, and makes all
other changes on the target. Local disks, the EFI disk, the TPM state and the cloud-init drive are copied.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.findings import join_names

Json = Mapping[str, Any]

_DRIVE = re.compile(r"(ide|sata|scsi|virtio|efidisk|tpmstate|unused)\d+")
_NETWORK_DEVICE = re.compile(r"net\d+")
_OWNER = re.compile(r"[:/](?:vm|base)-(\d+)-[^/]*$")
_LINKED_CLONE = re.compile(r"base-\d+-[^/]+/")
_HOST_CPUS = ("host", "max")
_ONLY_WHILE_RUNNING = ("amd-sev", "intel-tdx", "virtiofs", "clipboard=vnc")
"""The local resources that prevent only a live migration."""


@dataclass(frozen=True)
class HostFacts:
    """What a host offers a VM."""

    name: str
    datastores: Mapping[str, Json]
    bridges: Collection[str]
    cpu: str | None
    """The CPU's model and flags, or None if the token may not read them."""


@dataclass(frozen=True)
class MigrationFacts:
    """What Proxmox VE reports about a VM, its host and the target."""

    node: str
    vm: ObservedVm
    preconditions: Json
    """The answer to ``GET /nodes/{node}/qemu/{vmid}/migrate``."""
    source: HostFacts
    target: HostFacts
    ha_state: str | None
    """The state of the VM's HA resource, which may be ``ignored``. None if it has none."""
    may_command_ha: bool
    """Whether the token has Sys.Console on ``/``, which the HA manager's API requires."""
    replication_targets: Collection[str]
    chained_datastores: Collection[str]
    """The datastores of the VM's snapshots that have the option ``snapshot-as-volume-chain``."""


def reasons_to_stop(facts: MigrationFacts) -> list[str]:
    """Return why a VM cannot migrate live. Each reason continues "because"."""
    preconditions, target = facts.preconditions, facts.target
    if not facts.vm.is_running:
        return ["it is stopped"]
    reasons = []
    mapped = _mapped_devices(facts)
    devices = {name for name in mapped if not mapped[name].get("live-migration")}
    devices.update(name for name in preconditions["local_resources"] if name in _ONLY_WHILE_RUNNING)
    if devices:
        reasons.append(f"it uses {join_names(sorted(devices))}")
    cpu = _cpu_type(facts.vm.config)
    if cpu in _HOST_CPUS and (facts.source.cpu is None or facts.source.cpu != target.cpu):
        reasons.append(f"its CPU type is {cpu}, and the two hosts are not known to have the same CPU")
    if facts.replication_targets and target.name not in facts.replication_targets:
        reasons.append(f"it is replicated, but not to {target.name}")
    elif any(_has_unreplicated_snapshot(facts, disk) for disk in preconditions["local_disks"]):
        reasons.append("it has a snapshot on a local datastore")
    if missing := _bridges(facts.vm.config) - set(target.bridges):
        reasons.append(f"{target.name} lacks its current bridge {join_names(sorted(missing))}")
    return reasons


def obstacles(facts: MigrationFacts) -> Iterator[tuple[str, str]]:
    """Yield why a VM cannot migrate at all, each reason with its fix."""
    yield from _datastore_obstacles(facts)
    for disk in facts.preconditions["local_disks"]:
        if obstacle := _disk_obstacle(facts, disk):
            yield obstacle
    yield from _device_obstacles(facts)
    if facts.ha_state:
        yield from _ha_obstacles(facts)


def _datastore_obstacles(facts: MigrationFacts) -> Iterator[tuple[str, str]]:
    source, target = facts.source, facts.target
    usable = _usable_datastores(target)
    missing = (_datastores(facts.vm.config) & source.datastores.keys()) - usable
    missing.update(_target_objections(facts).get("unavailable_storages") or ())
    if not missing:
        return
    first = "delete its snapshots, which keep its disks from moving, then " if facts.vm.snapshots else ""
    common = join_names(sorted(usable & _usable_datastores(source)), conjunction="or")
    hint = (
        f"{first}keep the VM on {source.name} while you move its disks to"
        f" {common or 'a datastore that both hosts have'} (with `datastore`, and with `qm disk move` for any that stays"
        f" behind), and change the host in the next update; or set a datastore that {target.name} has, and erase the"
        f" node and all its disks with `talos-stacks replace {facts.node}`"
    )
    yield f"{target.name} lacks the datastore {join_names(sorted(missing))}, which a migration cannot change", hint


def _disk_obstacle(facts: MigrationFacts, disk: Json) -> tuple[str, str] | None:
    """Return why a local volume cannot migrate. It counts even if only a snapshot or a pending change has it."""
    volume, snapshots = disk["volid"], sorted(_snapshots(disk))
    commands = join_names([f"`qm delsnapshot {facts.vm.vm_id} {name}`" for name in snapshots])
    deletion = f"with {commands}, after which you cannot roll back to it"
    obstacle = _volume_obstacle(facts, disk)
    if obstacle is None:
        if _has_snapshot_data(disk) and not _can_copy_snapshots(facts, volume):
            problem = f"Proxmox VE cannot copy its snapshot {join_names(snapshots)} from {volume.partition(':')[0]}"
            return problem, f"delete it {deletion}"
        return None
    problem, hint = obstacle
    is_in_use = disk.get("is_attached", True) or disk.get("is_unused")
    if snapshots and is_in_use:
        return problem, f"{hint}; also delete its snapshot {join_names(snapshots)} {deletion}"
    if snapshots:
        return f"{problem} in its snapshot {join_names(snapshots)}", f"delete that snapshot {deletion}"
    if not is_in_use:
        return f"{problem} in a pending change", "revert that change in Proxmox VE"
    return obstacle


def _volume_obstacle(facts: MigrationFacts, disk: Json) -> tuple[str, str] | None:
    volume: str = disk["volid"]
    if disk.get("cdrom"):
        if re.search(r"vm-\d+-cloudinit", volume):
            return None
        return f"it has the local CD-ROM {volume}", "eject it in Proxmox VE"
    if volume.startswith("/"):
        return f"it has the host's disk {volume}", "detach it, or give it `shared=1` if both hosts have that disk"
    owner = _OWNER.search(volume)
    if owner and int(owner[1]) != facts.vm.vm_id:
        hint = "detach it; if a CSI driver attached it, drain the node first, and note that its pod cannot follow"
        return f"its local disk {volume} belongs to VM {owner[1]}", hint
    if _LINKED_CLONE.search(volume):
        return f"its disk {volume} is a linked clone", "move that disk to another datastore, which copies it"
    return None


def _device_obstacles(facts: MigrationFacts) -> Iterator[tuple[str, str]]:
    mapped = _mapped_devices(facts)
    resources = facts.preconditions["local_resources"]
    if local := sorted(name for name in resources if name not in mapped and name not in _ONLY_WHILE_RUNNING):
        hint = "remove it from the VM, or replace it with a resource mapping that both hosts have"
        yield f"it uses the host's device {join_names(local)}", hint
    for device in _target_objections(facts).get("unavailable-resources") or ():
        hint = "add one to the mapping, or remove the device from the VM in an update before you change the host"
        yield f"the mapping {mapped[device]['name']} has no device on {facts.target.name}", hint


def _ha_obstacles(facts: MigrationFacts) -> Iterator[tuple[str, str]]:
    resource, target = f"vm:{facts.vm.vm_id}", facts.target.name
    by_hand = f"run `ha-manager migrate {resource} {target}`, and then `talos-stacks up --refresh`"
    removal = f"run `ha-manager remove {resource}`, and add it to HA again after the update"
    if facts.ha_state == "ignored":
        # The provider asks HA to migrate every VM that has an HA resource, and HA rejects that in this state.
        yield "it has an HA resource in the state ignored", removal
    elif _target_objections(facts).get("blocking-ha-resources"):
        yield f"an HA rule keeps it off {target}", "change that rule in Proxmox VE, or use another host"
    elif reasons := reasons_to_stop(facts):
        # HA starts a VM again whose guest has shut down.
        yield f"HA manages it, and it must be off to migrate, because {reasons[0]}", removal
    elif others := facts.preconditions.get("dependent-ha-resources"):
        yield f"HA would migrate {join_names(others)} with it", f"if you want that, {by_hand}"
    elif not facts.may_command_ha:
        yield "HA manages it, and the token lacks Sys.Console on /", f"add that to the token's role, or {by_hand}"


def _target_objections(facts: MigrationFacts) -> Json:
    return (facts.preconditions.get("not_allowed_nodes") or {}).get(facts.target.name) or {}


def _mapped_devices(facts: MigrationFacts) -> Mapping[str, Json]:
    return facts.preconditions.get("mapped-resource-info") or {}


def _snapshots(disk: Json) -> Collection[str]:
    return disk.get("referenced_in_snapshot") or ()


def _has_snapshot_data(disk: Json) -> bool:
    """A cloud-init drive and a saved memory state belong to a snapshot, but have no snapshots themselves."""
    return bool(_snapshots(disk)) and not disk.get("cdrom") and not disk.get("is_vmstate")


def _has_unreplicated_snapshot(facts: MigrationFacts, disk: Json) -> bool:
    """A replication job leaves out a disk with ``replicate=0``, and any that is not on ZFS."""
    has_job = facts.target.name in facts.replication_targets
    is_replicated = has_job and disk.get("replicate", True) and _datastore_type(facts, disk["volid"]) == "zfspool"
    return _has_snapshot_data(disk) and not is_replicated


def _can_copy_snapshots(facts: MigrationFacts, volume: str) -> bool:
    if volume.endswith(".qcow2"):
        return volume.partition(":")[0] not in facts.chained_datastores
    kind = _datastore_type(facts, volume)
    return kind == "zfspool" or (kind == "btrfs" and volume.endswith(".raw"))


def _datastore_type(facts: MigrationFacts, volume: str) -> str | None:
    return facts.source.datastores.get(volume.partition(":")[0], {}).get("type")


def _usable_datastores(host: HostFacts) -> set[str]:
    return {name for name, store in host.datastores.items() if store.get("active") and "images" in store["content"]}


def _datastores(config: Json) -> set[str]:
    drives = (drive for key, drive in config.items() if _DRIVE.fullmatch(key))
    return {drive.partition(":")[0] for drive in drives if "media=cdrom" not in drive or "-cloudinit" in drive}


def _bridges(config: Json) -> set[str]:
    devices = ",".join(device for key, device in config.items() if _NETWORK_DEVICE.fullmatch(key))
    return set(re.findall(r"\bbridge=([^,]+)", devices))


def _cpu_type(config: Json) -> str:
    options = str(config.get("cpu", "")).split(",")
    return next((item.removeprefix("cputype=") for item in options if "=" not in item or "cputype=" in item), "")


async def read_facts(client: Client, node: str, vm: ObservedVm, ha_state: str | None, target: str) -> MigrationFacts:
    """Return the facts about an unlocked VM and both hosts. This needs VM.Migrate."""
    jobs = await client.get("/cluster/replication")
    preconditions = await client.get(f"/nodes/{vm.host}/qemu/{vm.vm_id}/migrate", target=target)
    return MigrationFacts(
        node,
        vm,
        preconditions,
        source=await _read_host(client, vm.host),
        target=await _read_host(client, target),
        ha_state=ha_state,
        may_command_ha="Sys.Console" in await client.privileges("/"),
        replication_targets=[job["target"] for job in jobs if int(job["guest"]) == vm.vm_id],
        chained_datastores=await _read_chained_datastores(client, preconditions["local_disks"]),
    )


async def _read_chained_datastores(client: Client, disks: list[Json]) -> list[str]:
    """A host's list of datastores lacks this option. Reading it needs Datastore.Allocate, so ask only if it matters."""
    volumes = [disk["volid"] for disk in disks if disk.get("referenced_in_snapshot") and not disk.get("cdrom")]
    names = sorted({volume.partition(":")[0] for volume in volumes if volume.endswith(".qcow2")})
    return [name for name in names if (await client.get(f"/storage/{name}")).get("snapshot-as-volume-chain")]


async def _read_host(client: Client, host: str) -> HostFacts:
    datastores = {store["storage"]: store for store in await client.get(f"/nodes/{host}/storage")}
    return HostFacts(host, datastores, await client.bridges(host), await _read_cpu(client, host))


async def _read_cpu(client: Client, host: str) -> str | None:
    try:
        cpu = (await client.get(f"/nodes/{host}/status"))["cpuinfo"]
    except ProxmoxError as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return None
    return " ".join([cpu["model"], *sorted(cpu.get("flags", "").split())])
