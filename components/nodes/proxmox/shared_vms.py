"""Change the disks of VMs that also have disks of someone else, such as a CSI driver, without the provider.

For any change in its list of disks, the provider detaches each disk that the list lacks (``vmUpdate``). Listing them is
no way out: it would write them again without options such as ``wwn``, and attach one that a drain has just detached.
So Pulumi ignores that list, a hook changes single disks, and the VM's tags record the result.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pulumi

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import Drive, ObservedVm
from talos_stacks.engine.invocation import is_refreshing
from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.machine_changes import DISK_REVISION, disk_revision
from talos_stacks.state.proxmox import has_disk_tags
from talos_stacks.state.update_records import needs_refresh
from talos_stacks.topology import ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.settings import EPHEMERAL, interface_of, key_of, serial_of

from .deployed import DeployedVm, kept_vms
from .disks import DetachedDisks, DriveChanges, WantedDisk, taken_slots
from .identity import identity_problem
from .provider import settings_of, vm_of
from .queries import Queries, warn_without_token


@dataclass(frozen=True)
class SharedVm:
    """A VM whose disks the provider leaves alone."""

    wanted: Sequence[WantedDisk]
    revision: int
    """Counts the changes that need a restart."""
    is_changed: bool = False
    restarting: Collection[str] = ()
    """The interfaces of the disks that are added, or get another datastore or cache mode."""
    restored: Mapping[str, str] = frozendict()
    """The volume IDs of the unused disks that are attached again, by interface."""

    @property
    def tags(self) -> list[str]:
        """The tags that record the disks."""
        revision = [f"{DISK_REVISION}{self.revision}"] if self.revision else []
        return [*(disk.tag for disk in self.wanted), *revision]


class SharedVms:
    """Decides which VMs are shared. It reads those that are or may be, and all of them if a disk changes."""

    def __init__(
        self, topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries, state: Sequence[Resource] = ()
    ) -> None:
        self._topology = topology
        self._vms = vms
        self._queries = queries
        self._state = state
        self._kept = [node for node, _ in kept_vms(topology, vms)]
        self.detached = DetachedDisks(state, {node.name for node in self._kept})
        self.shared: dict[str, SharedVm] = {}
        self.differences: dict[str, list[Finding]] = {}
        """How the disks of each VM with ``adopt`` differ from the stack file."""
        self.errors: list[Finding] = []

    async def find(self, replaced: Collection[str] = ()) -> None:
        """Fill ``shared``, ``differences`` and ``errors``. ``replaced`` names the nodes that get a new VM."""
        kept = [node for node in self._kept if not node.hold and node.name not in replaced]
        plans = {node.name: self._compare(node) for node in kept}
        self.shared = {name: plan for name, plan in plans.items() if has_disk_tags(self._vms[name].outputs)}
        managed = [node for node in kept if not node.adopt]
        changed = {node.name for node in managed if plans[node.name].is_changed}
        observed = await self._observe(kept if changed else [node for node in managed if node.name in self.shared])
        # The drain of one node may move a CSI volume to any other, and a VM that cannot be read may have one.
        has_other_disks = any(vm is None or vm.drives.keys() - self._owned(name) for name, vm in observed.items())
        for node in managed:
            vm = observed.get(node.name)
            if vm and (node.name in changed or node.name in self.shared):
                self._plan_disks(node, vm, has_other_disks=has_other_disks)
            elif node.name in changed and node.name in observed:
                message = f"the disks of {node.name} cannot change, because they could not be read"
                hint = "run the same command again once Proxmox VE answers, or set `hold: true` to continue without it"
                self.errors.append(Finding.at(self._topology.place_of(node), NOTHING, message, hint))
        adopted = [node for node in map(vm_of, self._topology.nodes) if node.adopt and not node.hold]
        await asyncio.gather(*map(self._adopt, adopted))

    async def change(self, name: str) -> None:
        """Give a shared VM its disks, skipping what an interrupted run has done. Raises ``pulumi.RunError``."""
        plan, node = self.shared.get(name), vm_of(self._topology.node(name))
        if plan is None or not plan.is_changed or node.adopt:
            return
        vm = self._vms[name]

        async def change(client: Client) -> bool:
            changes = DriveChanges(client, vm.host, vm.vm_id)
            if errors := list(self._check_slots(node, plan, await changes.read())):
                raise pulumi.RunError("\n".join(map(str, errors)))
            for disk in plan.wanted:
                # The plan has no drain for a difference that the state lacks, such as a disk moved by hand.
                only_grow = disk.interface not in plan.restarting
                await changes.apply(disk, only_grow=only_grow, volume=plan.restored.get(disk.interface, ""))
            # This comes last, so that the VM still has all its disks if another step fails.
            for interface in sorted(self._owned(name).keys() - {disk.interface for disk in plan.wanted}):
                await changes.detach(interface)
            return True

        try:
            is_done = await self._queries.require(f"the disks of {name}", change)
        except ProxmoxError as error:
            raise pulumi.RunError(f"{name}: its disks could not be changed: {error}") from None
        if not is_done:
            raise pulumi.RunError(f"{name}: its disks can be changed only with an API token in proxmoxApiToken")

    async def _observe(self, nodes: Sequence[ProxmoxNode]) -> dict[str, ObservedVm | None]:
        """Return the nodes' VMs, with None for one that cannot be read. Other guests with their IDs are left out."""
        first = self._queries.observations.first
        observations = await asyncio.gather(*(first(self._vms[node.name].vm_id) for node in nodes))
        observed: dict[str, ObservedVm | None] = {}
        for node, observation in zip(nodes, observations, strict=True):
            deployed = self._vms[node.name]
            if deployed.uuid and (problem := identity_problem(node.name, deployed, observation)):
                # The hook of the VM's update reports this, unless a refresh has found no system disk on that guest.
                # The provider then rejects the VM's inputs before any hook runs.
                if not deployed.devices("disks")[0].get("interface"):
                    raise pulumi.RunError(f"nothing was changed: {node.name} {problem}")
                continue
            if observation.error:
                pulumi.log.warn(f"could not check the disks of {node.name}: {observation.error}")
                observed[node.name] = None
            elif observation.vm:
                observed[node.name] = observation.vm
        return observed

    def _plan_disks(self, node: ProxmoxNode, vm: ObservedVm, *, has_other_disks: bool) -> None:
        """Decide how the disks of a VM change, now that it is known which ones it has."""
        name, plan = node.name, self._compare(node, vm)
        self.detached.update(name, vm, self._owned(name), plan.wanted)
        self.errors += self._check_slots(node, plan, vm.drives)
        missing = [disk for disk in plan.wanted if disk.interface not in vm.drives]
        restored = {}
        for disk in missing:
            if volume := self._find_old_volume(node, vm, disk, has_rival=len(missing) > 1):
                restored[disk.interface] = volume
        # The provider restarts a VM without a drain if it finds a disk without the option aio, as on an imported VM.
        needs_direct_change = has_other_disks or self._vms[name].is_imported
        is_state_outdated = any(disk.interface in self._owned(name) for disk in missing)
        if name in self.shared or needs_direct_change or restored or is_state_outdated:
            self.shared[name] = replace(plan, restored=restored)

    def _find_old_volume(self, node: ProxmoxNode, vm: ObservedVm, disk: WantedDisk, *, has_rival: bool) -> str:
        """Return the unused disk that a volume without a disk gets back, if any. Report what happens otherwise."""
        path = (*self._topology.place_of(node), *disk.key)
        if not disk.key:
            message = f"the VM of {node.name} has lost its system disk {disk.interface}"
            hint = f"attach that disk again in Proxmox VE, or run `talos-stacks replace {node.name}`"
            self.errors.append(Finding.at(path, NOTHING, message, hint))
        elif volume := self.detached.old_volume(node.name, vm, disk):
            pulumi.log.warn(f"{node.name}: {disk.key[-1]} gets its unused disk {volume} back, with the data on it")
            return volume
        elif doubt := self.detached.describe_doubt(node.name, vm, disk, has_rival=has_rival):
            self.errors.append(Finding.at(path, NOTHING, *doubt))
        elif disk.interface in self._owned(node.name):
            pulumi.log.warn(f"{node.name}: the disk of {disk.key[-1]} is gone, so it gets a new, empty one")
        return ""

    def _wanted(self, node: ProxmoxNode, system_interface: str) -> list[WantedDisk]:
        settings = settings_of(self._topology)
        disks = [WantedDisk((), system_interface, node.disk_size, settings.datastore_of(node), settings.cache_of(node))]
        for name, disk in node.extra_disks.items():
            datastore = settings.datastore_of(node, disk)
            cache = settings.cache_of(node, disk)
            disks.append(WantedDisk(key_of(name), interface_of(disk), disk.size, datastore, cache, serial_of(name)))
        return disks

    def _owned(self, name: str) -> dict[str, Mapping[str, Any]]:
        return {disk["interface"]: disk for disk in self._vms[name].devices("disks") if disk.get("interface")}

    def _compare(self, node: ProxmoxNode, vm: ObservedVm | None = None) -> SharedVm:
        """Compare a node's disks with the state, and with its VM if that has been read."""
        owned = self._owned(node.name)
        declared = self._wanted(node, self._vms[node.name].devices("disks")[0].get("interface") or "scsi0")
        wanted = [disk.keeping_cache(owned.get(disk.interface, {}).get("digest")) for disk in declared]
        restarting = {disk.interface for disk in wanted if _needs_restart(disk, owned.get(disk.interface))}
        if vm:
            restarting.update(disk.interface for disk in wanted if self._has_drifted(disk, vm))
        revision = disk_revision(self._vms[node.name].outputs)
        if restarting or owned.keys() - {disk.interface for disk in wanted}:
            return SharedVm(wanted, revision + 1, is_changed=True, restarting=restarting)
        return SharedVm(wanted, revision, any(disk.size > (owned[disk.interface].get("size") or 0) for disk in wanted))

    def _has_drifted(self, disk: WantedDisk, vm: ObservedVm) -> bool:
        """Return whether a disk is missing, or differs in a way that this update reverts.

        The provider's refresh does not read a disk that only a tag records, so this comparison takes its place.
        """
        drive = vm.drives.get(disk.interface)
        if drive is None:
            return True
        if drive.datastore == disk.datastore and disk.cache in (None, drive.cache):
            return False
        return needs_refresh(StateIndex(self._state)) or is_refreshing(pulumi.get_stack())

    def _check_slots(self, node: ProxmoxNode, plan: SharedVm, drives: Mapping[str, Drive]) -> Iterator[Finding]:
        vm_id = self._vms[node.name].vm_id
        for disk in taken_slots(plan.wanted, self._owned(node.name), drives, vm_id):
            drive = drives[disk.interface]
            if self.detached.is_of(node.name, drive.volume, disk):  # Its owner has attached it again.
                continue
            if not plan.is_changed and self._is_imported_with(node.name, disk.interface, drive):
                continue
            path = (*self._topology.place_of(node), *disk.key, "slot")
            message = f"is taken: {node.name} has the disk {drive.volume} at {disk.interface}"
            hint = "use a free slot"
            if drive.belongs_to(vm_id) and not drive.serial:
                command = f"qm set {vm_id} --{disk.interface} {drive.with_options(serial=disk.serial).text}"
                hint = f"if that disk has the data of {disk.key[-1]}, run `{command}`; otherwise use a free slot"
            yield Finding.at(path, int(disk.interface.removeprefix("scsi")), message, hint)

    def _is_imported_with(self, name: str, interface: str, drive: Drive) -> bool:
        """Return whether the state of an imported VM has this disk, which may be named after another VM ID."""
        stored = self._owned(name).get(interface, {})
        volume = f"{stored.get('datastoreId')}:{stored.get('pathInDatastore')}"
        return self._vms[name].is_imported and drive.volume == volume

    async def _adopt(self, node: ProxmoxNode) -> None:
        """Compare the disks of a VM with ``adopt``. The provider's list serves if it has exactly the wanted ones."""
        vm_id = self._vms[node.name].vm_id if node.name in self._vms else node.vm_id
        observation = await self._queries.observations.first(vm_id)
        if not observation.has_token:
            warn_without_token(f"the disks of {node.name}")
        elif observation.error and node.name in self._vms:
            pulumi.log.warn(f"could not check the disks of {node.name}: {observation.error}")
        elif observation.error:
            path = (*self._topology.place_of(node), "vmId")
            message = f"cannot be imported, because the VM could not be read ({observation.error})"
            self.errors.append(Finding.at(path, vm_id, message, "run the same command again once Proxmox VE answers"))
        if observation.vm is None:
            return
        config, drives = observation.vm.config, observation.vm.drives
        listed = {interface_of(disk) for disk in node.extra_disks.values()}
        boot_order = str(config.get("boot", "")).removeprefix("order=").split(";")
        candidates = (name for name in (*boot_order, "scsi0", *drives) if name in drives and name not in listed)
        wanted = self._wanted(node, next(candidates, "scsi0"))
        # An import lists all disks. One that was attached later is not in the state, and needs no tags yet.
        stored = list(self._owned(node.name) if node.name in self._vms else drives)
        is_listed_alike = set(stored) == {disk.interface for disk in wanted} and wanted[0].interface == stored[0]
        # Without a serial number, only a tag tells later updates which disk holds /var.
        is_var_unmarked = bool(node.ephemeral) and all(drive.serial != EPHEMERAL for drive in drives.values())
        is_shared = node.name in self.shared or not is_listed_alike or is_var_unmarked
        if is_shared:
            vm = self._vms.get(node.name)
            self.shared[node.name] = SharedVm(wanted, disk_revision(vm.outputs) if vm else 0)
        location = self._topology.place_of(node)
        differences = self.differences[node.name] = []
        for disk in wanted:
            drive = drives.get(disk.interface)
            differences += _identity_differences(node.name, location, disk, drive)
            if drive and is_shared:
                differences += _setting_differences(node.name, location, disk, drive)


def _needs_restart(disk: WantedDisk, stored: Mapping[str, Any] | None) -> bool:
    if stored is None:
        return True
    if "datastoreId" not in stored:  # Only its tag records the disk.
        return stored.get("digest") != disk.digest
    return stored["datastoreId"] != disk.datastore or disk.cache not in (None, stored.get("cache") or "none")


def _identity_differences(name: str, location: Path, disk: WantedDisk, drive: Drive | None) -> Iterator[Finding]:
    if not disk.key:
        return
    path = (*location, *disk.key)
    if drive is None:
        message = f"does not match {name}, which has no disk at {disk.interface}"
        hint = "use the slot of its disk; to add a disk, remove `adopt` after the import"
        yield Finding.at((*path, "slot"), int(disk.interface.removeprefix("scsi")), message, hint)
    elif drive.serial not in ("", disk.serial):
        message = f"does not match {name}, whose disk {disk.interface} has the serial number {drive.serial}"
        yield Finding.at(
            path, disk.serial, message, "name the volume after it, or leave the disk out of the stack file"
        )


def _setting_differences(name: str, location: Path, disk: WantedDisk, drive: Drive) -> Iterator[Finding]:
    settings = (
        ("size" if disk.key else "diskSize", disk.size, drive.size),
        ("datastore", disk.datastore, drive.datastore or drive.volume),
        ("cache" if disk.key else "diskCache", disk.cache or drive.cache, drive.cache),
    )
    for key, value, existing in settings:
        if value != existing:
            message = f"does not match {name}, which has {existing} for its disk {disk.interface}"
            hint = "use the existing value; to change it, remove `adopt` after the import"
            yield Finding.at((*location, *disk.key, key), value, message, hint)
