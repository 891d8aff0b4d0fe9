"""What one update does to a VM. The checks before the update and the check after it both compare this with the VM."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.state.proxmox import VmMigration, has_disk_tags, owned_disks
from talos_stacks.topology.platforms.proxmox import PLATFORM

from ..inputs import changed_inputs, rebooting_keys
from .deployed import DeployedVm
from .shared_vms import SharedVm

_SMALL_DISKS = {"efiDisk": "efidisk0", "tpmState": "tpmstate0"}
"""The inputs of the other disks that the provider moves, with their keys in the VM's configuration."""


@dataclass(frozen=True)
class VmChange:
    """The change of a VM. It has only what the update changes, so a difference that it leaves alone is no error."""

    host: str
    """The host of the VM afterward."""
    powers_off: bool = False
    cores: int | None = None
    memory: int | None = None
    tags: Sequence[str] | None = None
    datastores: Mapping[str, str] = field(default_factory=dict)
    """The datastore of each disk that is added or moved, by its key in the VM's configuration."""
    sizes: Mapping[str, int] = field(default_factory=dict)
    detached: Sequence[str] = ()
    rewrites_disks: bool = False
    """Whether the provider changes the disks. It then detaches each one that is not among its inputs."""

    @classmethod
    def of(cls, update: pulumi.ResourceHookArgs, vm: DeployedVm, shared: SharedVm | None) -> "VmChange":
        """Read the arguments of an update's hook. ``shared`` has the disks that change without the provider."""
        inputs = update.new_inputs or {}
        changed = {path: new for path, _, new in changed_inputs(update)}
        rewrites_disks = not has_disk_tags(inputs) and any(path[0] == "disks" for path in changed)
        stored = {disk["interface"]: disk for disk in vm.devices("disks") if disk.get("interface")}
        wanted = {disk["interface"]: disk for disk in owned_disks(inputs) if disk.get("interface")}
        datastores: dict[str, str] = {}
        sizes: dict[str, int] = {}
        # After half an import, the state lists disks that the stack does not own. Their first tags detach none of them.
        changes_disks = rewrites_disks or bool(shared and shared.is_changed)
        if shared and shared.is_changed:
            datastores = {
                disk.interface: disk.datastore for disk in shared.wanted if disk.interface in shared.restarting
            }
            sizes = {disk.interface: disk.size for disk in shared.wanted}
        elif rewrites_disks:
            datastores = _changed_values(stored, wanted, "datastoreId")
            sizes = _changed_values(stored, wanted, "size")
        for name, key in _SMALL_DISKS.items():
            if datastore := changed.get((name, "datastoreId")):
                datastores[key] = datastore
        migration = VmMigration.of(vm.outputs, inputs)
        return cls(
            migration.target if migration else vm.host,
            powers_off=bool(rebooting_keys(update, PLATFORM.reboots)),
            cores=changed.get(("cpu", "cores")),
            memory=changed.get(("memory", "dedicated")),
            tags=inputs.get("tags") if any(path[0] == "tags" for path in changed) else None,
            datastores=datastores,
            sizes=sizes,
            detached=sorted(stored.keys() - wanted.keys()) if changes_disks else (),
            rewrites_disks=rewrites_disks,
        )

    def moved_disks(self, vm: ObservedVm) -> list[str]:
        """Return the VM's disks that are on another datastore than the change gives them."""
        return [key for key, datastore in self.datastores.items() if _datastore(vm, key) not in ("", datastore)]

    def differences(self, vm: ObservedVm) -> Iterator[str]:
        """Describe each part of the change that a VM does not show."""
        if vm.host != self.host:
            yield f"is on {vm.host}, and not on {self.host}"
        if self.cores not in (None, vm.cores):
            yield f"has {vm.cores} cores, and not {self.cores:g}"
        if self.memory not in (None, vm.memory):
            yield f"has {vm.memory} MiB of memory, and not {self.memory:g}"
        for key, datastore in self.datastores.items():
            if _datastore(vm, key) != datastore:
                yield f"has no disk {key} on {datastore}"
        for interface, size in self.sizes.items():
            if interface not in vm.drives or vm.drives[interface].size < size:
                yield f"has no disk {interface} of {size:g} GiB"
        for interface in self.detached:
            if interface in vm.drives and vm.drives[interface].belongs_to(vm.vm_id):
                yield f"still has the disk {interface}"


def _changed_values(old: Mapping[str, Mapping[str, Any]], new: Mapping[str, Mapping[str, Any]], key: str) -> Any:
    return {name: disk[key] for name, disk in new.items() if disk.get(key) and disk[key] != old.get(name, {}).get(key)}


def _datastore(vm: ObservedVm, key: str) -> str:
    return str(vm.config.get(key, "")).partition(":")[0]
