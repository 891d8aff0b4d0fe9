"""Give a volume that returns to the stack file the disk that it had, and never an empty one in its place.

Proxmox VE keeps a detached disk as ``unusedN``, without its slot and its serial number. So ``Platform`` stores which
volume each disk belonged to when an update detaches it.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateIndex

from .disk_tags import WantedDisk
from .drives import data_drive

DETACHED_DISKS = "detachedDisks"
"""The output of ``Platform`` that has ``DetachedDisks.owners``."""
_SPARE_SLOTS = range(30, 0, -1)


class DetachedDisks:
    """The owners of the VMs' unused disks."""

    def __init__(self, state: Sequence[Resource], nodes: Collection[str]) -> None:
        """``nodes`` names those that keep their VMs."""
        stored = StateIndex(state).outputs(tokens.PROXMOX_PLATFORM).get(DETACHED_DISKS) or {}
        self.owners: dict[str, dict[str, str]] = {name: dict(stored[name]) for name in stored if name in nodes}
        """By node and volume ID, the serial number that a disk had, or its interface if it had none."""

    def update(
        self, name: str, vm: ObservedVm, owned: Mapping[str, Mapping[str, Any]], wanted: Sequence[WantedDisk]
    ) -> None:
        """Forget the disks that a VM no longer has, and add those that it loses. ``owned`` has the state's disks."""
        existing = {drive.volume for drive in (*vm.drives.values(), *vm.unused_drives.values())}
        owners = dict(self.owners.pop(name, {}))
        kept = {disk.interface for disk in wanted}
        for interface, disk in owned.items():
            owner = disk.get("serial") or interface
            if interface not in vm.drives:  # It was detached in Proxmox VE, or by an interrupted update.
                owners.setdefault(f"{disk.get('datastoreId')}:{disk.get('pathInDatastore')}", owner)
            elif interface not in kept:
                owners[vm.drives[interface].volume] = owner
        if owners := {volume: owner for volume, owner in owners.items() if volume in existing}:
            self.owners[name] = owners

    def is_of(self, name: str, volume: str, disk: WantedDisk) -> bool:
        """Return whether a volume ID is known to have been this disk of a node."""
        return self.owners.get(name, {}).get(volume) in (disk.serial, disk.interface)

    def old_volume(self, name: str, vm: ObservedVm, disk: WantedDisk) -> str:
        """Return the ID of the unused disk that a volume had, or an empty string."""
        volumes = (drive.volume for drive in vm.unused_drives.values())
        return next((volume for volume in volumes if self.is_of(name, volume, disk)), "")

    def describe_doubt(self, name: str, vm: ObservedVm, disk: WantedDisk, *, has_rival: bool) -> tuple[str, str] | None:
        """Return a problem and a hint if a volume's data may be on an unused disk whose owner is unknown.

        ``has_rival`` says that another volume lacks its disk too.
        """
        owners = self.owners.get(name, {})
        unknown = {key: drive.volume for key, drive in vm.unused_drives.items() if drive.volume not in owners}
        if not unknown:
            return None
        key, volume = next(iter(unknown.items()))
        spare = next(f"scsi{slot}" for slot in _SPARE_SLOTS if f"scsi{slot}" not in {*vm.config, disk.interface})
        problem = (
            f"would get an empty disk, but its data may be on an unused disk of {name}: {', '.join(unknown.values())}"
        )
        # A pasted command must not give a volume the data of another one, or attach one disk to two slots.
        choice, argument = volume, volume
        if has_rival or len(unknown) > 1:
            choice, argument = "the DISK that has its data", "DISK"
        hint = (
            f"to give it {choice}, run `qm set {vm.vm_id} --{disk.interface} {data_drive(disk, argument).text}`; for an"
            f" empty disk, first keep the unused one at a spare slot with `qm set {vm.vm_id} --{spare} {volume}`, or"
            f" delete {key} with its data in the VM's Hardware tab"
        )
        return problem, hint
