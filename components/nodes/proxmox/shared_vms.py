"""Change the disks of VMs that also have disks of someone else, such as a CSI driver, without the provider.

For any change in its list of disks, the provider detaches each disk that the list lacks (``vmUpdate``). Listing them is
no way out: it would write them again without options such as ``wwn``, and attach one that a drain has just detached.
So Pulumi ignores that list, a hook changes single disks, and the VM's tags record the result.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import pulumi

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.findings import Finding, Path
from talos_stacks.pulumi_state.inputs import DISK_REVISION, disk_revision
from talos_stacks.topology import ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.node import EPHEMERAL, interface_of, key_of, serial_of

from ..direct import with_direct_change
from .deployed import DeployedVm
from .disk_tags import WantedDisk, has_disk_tags
from .drives import Drive, DriveChanges, drives_in, taken_slots
from .provider import settings_of, vm_of
from .queries import Queries

_CONCURRENCY = 10


@dataclass(frozen=True)
class SharedVm:
    """A VM whose disks the provider leaves alone."""

    wanted: Sequence[WantedDisk]
    revision: int
    """Counts the changes that need a restart."""
    is_changed: bool = False

    @property
    def tags(self) -> list[str]:
        """The tags that record the disks."""
        revision = [f"{DISK_REVISION}{self.revision}"] if self.revision else []
        return [*(disk.tag for disk in self.wanted), *revision]


class SharedVms:
    """Decides which VMs are shared. It queries Proxmox VE only for an import, or if a disk changes."""

    def __init__(self, topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> None:
        self._topology = topology
        self._vms = vms
        self._queries = queries
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self.shared: dict[str, SharedVm] = {}
        self.differences: dict[str, list[Finding]] = {}
        """How the disks of each VM with ``adopt`` differ from the stack file."""

    async def find(self) -> None:
        """Fill ``shared`` and ``differences``. Raises ``pulumi.RunError`` for a volume whose slot is taken."""
        nodes = [node for node in map(vm_of, self._topology.nodes) if not node.hold]
        kept = [node for node in nodes if node.name in self._vms and not self._vms[node.name].is_replaced_by(node)]
        plans = {node.name: self._compare(node) for node in kept}
        self.shared = {name: plan for name, plan in plans.items() if has_disk_tags(self._vms[name].outputs)}
        if changed := [node for node in kept if plans[node.name].is_changed and not node.adopt]:
            configs = await asyncio.gather(*map(self._read_config, kept))
            drives = {node.name: drives_in(config) for node, config in zip(kept, configs, strict=True) if config}
            # The drain of one node may move a CSI volume to any other.
            has_other_disks = any(drives[name].keys() - self._owned(name) for name in drives)
            for name in drives.keys() & {node.name for node in changed}:
                # The provider restarts a VM without a drain if it finds a disk without the option aio.
                if has_other_disks or self._vms[name].is_imported:
                    self.shared[name] = plans[name]
            if errors := [error for node in changed for error in self._check_slots(node, drives.get(node.name, {}))]:
                raise pulumi.RunError("\n  ".join(["no VM was changed:", *map(str, errors)]))
        await asyncio.gather(*(self._adopt(node) for node in nodes if node.adopt))

    def hooks(self, node: ProxmoxNode, gates: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return a VM's hooks, with the one that changes its disks if that is needed."""
        if node.name not in self.shared or not self.shared[node.name].is_changed or node.adopt:
            return gates
        return with_direct_change(node.name, partial(self._change, node), gates)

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

    def _compare(self, node: ProxmoxNode) -> SharedVm:
        """Compare a node's disks with the state."""
        owned = self._owned(node.name)
        declared = self._wanted(node, next(iter(owned), "scsi0"))
        wanted = [disk.keeping_cache(owned.get(disk.interface, {}).get("digest")) for disk in declared]
        revision = disk_revision(self._vms[node.name].outputs)
        has_same_disks = owned.keys() == {disk.interface for disk in wanted}
        if not has_same_disks or any(_needs_restart(disk, owned[disk.interface]) for disk in wanted):
            return SharedVm(wanted, revision + 1, is_changed=True)
        return SharedVm(wanted, revision, any(disk.size > (owned[disk.interface].get("size") or 0) for disk in wanted))

    def _check_slots(self, node: ProxmoxNode, drives: Mapping[str, Drive]) -> Iterator[Finding]:
        wanted = self._compare(node).wanted
        for disk in taken_slots(wanted, self._owned(node.name), drives, self._vms[node.name].vm_id):
            path = (*self._topology.place_of(node), *disk.key, "slot")
            message = f"is taken: {node.name} has the disk {drives[disk.interface].volume} at {disk.interface}"
            yield Finding.at(path, int(disk.interface.removeprefix("scsi")), message, "use a free slot")

    async def _adopt(self, node: ProxmoxNode) -> None:
        """Compare the disks of a VM with ``adopt``. The provider's list serves if it has exactly the wanted ones."""
        config = await self._read_config(node)
        if not config:
            return
        drives = drives_in(config)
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

    async def _read_config(self, node: ProxmoxNode) -> Mapping[str, Any] | None:
        vm_id = self._vms[node.name].vm_id if node.name in self._vms else node.vm_id

        async def query(client: Client) -> Mapping[str, Any] | None:
            guest = await client.find_guest(vm_id)
            return await client.vm_config(guest["node"], vm_id) if guest else None

        async with self._slots:
            return await self._queries.ask(f"the disks of {node.name}", query)

    async def _change(self, node: ProxmoxNode) -> None:
        vm = self._vms[node.name]
        wanted = self.shared[node.name].wanted
        owned = self._owned(node.name)

        async def change(client: Client) -> bool:
            changes = DriveChanges(client, vm.host, vm.vm_id)
            try:
                if errors := list(self._check_slots(node, await changes.read())):
                    raise pulumi.RunError("\n".join(map(str, errors)))
                for interface in sorted(owned.keys() - {disk.interface for disk in wanted}):
                    await changes.detach(interface)
                for disk in wanted:
                    # The plan has no drain for a difference that the state lacks, such as a disk moved by hand.
                    only_grow = disk.interface in owned and not _needs_restart(disk, owned[disk.interface])
                    await changes.apply(disk, only_grow=only_grow)
            except ProxmoxError as error:
                raise pulumi.RunError(f"{node.name}: its disks could not be changed: {error}") from None
            return True

        if not await self._queries.ask(f"the disks of {node.name}", change):
            raise pulumi.RunError(f"{node.name}: its disks can be changed only with an API token in proxmoxApiToken")


def _needs_restart(disk: WantedDisk, stored: Mapping[str, Any]) -> bool:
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
