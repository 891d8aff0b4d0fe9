"""What one update does to a VM, and why Proxmox VE would reject it or a deletion, or lose a disk.

The checks before an update and the check after it compare the same ``VmChange`` with the VM. Each reason continues a
sentence that starts with the node's name, and ends with the fix.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.findings import join_names
from talos_stacks.state.proxmox import VmMigration, has_disk_tags, owned_disks
from talos_stacks.topology.platforms.proxmox import PLATFORM

from ..hooks import changed_inputs, rebooting_keys, unreadable_machine
from .deployed import DeployedVm
from .identity import identity_problem
from .observations import Observation
from .shared_vms import SharedVm

_SMALL_DISKS = {"efiDisk": "efidisk0", "tpmState": "tpmstate0"}
"""The inputs of the other disks that the provider moves, with their keys in the VM's configuration."""
_HA_TRANSITIONS = frozenset({"fence", "freeze", "migrate", "recovery", "relocate"})
"""Among ``$valid_service_states`` in PVE/HA/Manager.pm."""


@dataclass(frozen=True)
class VmChange:
    """The change of a VM. It has only what the update changes, so a difference that it leaves alone is no error."""

    host: str
    powers_off: bool = False
    cores: int | None = None
    memory: int | None = None
    tags: Sequence[str] | None = None
    datastores: Mapping[str, str] = frozendict()
    """The datastore of each disk that is added or moved, by its key in the VM's configuration."""
    sizes: Mapping[str, int] = frozendict()
    detached: Sequence[str] = ()
    rewrites_disks: bool = False
    """Whether the provider changes the disks. It then detaches each one that is not among its inputs."""

    @classmethod
    def of(cls, update: pulumi.ResourceHookArgs, vm: DeployedVm, shared: SharedVm | None) -> VmChange:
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


def unusable_observation(name: str, deployed: DeployedVm, observation: Observation) -> str:
    """Return why an observation does not show the node's VM, on any host, or an empty string if it does."""
    if observation.is_missing:  # the provider also fails to delete such a VM
        return (
            f"has no VM {deployed.vm_id} that the token can see; if it was deleted, run `talos-stacks pulumi refresh`"
        )
    if problem := identity_problem(name, deployed, observation):
        return problem
    if observation.is_unanswered and observation.guest:
        # Proxmox VE lists a dead host as online until Corosync has noticed.
        host = observation.guest["node"]
        return f"has its VM on {host}, which does not answer; run the same command again in a minute"
    if observation.error:
        return unreadable_machine(observation.error)
    if observation.vm is None:
        return f"has the VM ID {deployed.vm_id}, which is a container now; give that container another ID"
    return ""


def find_obstacles(vm: ObservedVm, deployed: DeployedVm, change: VmChange | None) -> Iterator[str]:
    """Yield the obstacles to a change of a node's VM, or to its deletion if ``change`` is None."""
    if vm.host != deployed.host:
        yield f"has its VM on {vm.host}, but the state says {deployed.host}; run `talos-stacks pulumi refresh`"
        return
    yield from ongoing_work(vm)
    if change is None:
        if vm.is_protected:
            yield f"has a protected VM, which cannot be deleted; run `qm set {vm.vm_id} --protection 0`"
        return
    if change.powers_off or not vm.is_running:
        yield from obstacles_to_start(vm)
    yield from _disk_obstacles(vm, deployed, change)


def ongoing_work(vm: ObservedVm) -> Iterator[str]:
    if vm.lock:
        yield f"has a locked VM ({vm.lock}); wait for that task, or run `qm unlock {vm.vm_id}` if none is running"
    elif vm.tasks:
        task = vm.tasks[0]
        yield (
            f"has a VM with the running task {task.kind} ({task.upid}); wait until it has ended, and run the same"
            " command again"
        )
    elif vm.ha_state in _HA_TRANSITIONS:
        yield f"has a VM that HA is handling (state {vm.ha_state}); run the same command again once HA has finished"


def obstacles_to_start(vm: ObservedVm) -> Iterator[str]:
    if vm.ha_state == "error":
        resource = f"ha-manager set vm:{vm.vm_id} --state"
        yield (
            f"has a VM in the HA state error, which cannot start; run `{resource} disabled`, and then"
            f" `{resource} started`"
        )
    for interface, drive in vm.replaced_drives.items():
        # A CSI driver's volume is pending only until the guest has released it.
        if drive.belongs_to(vm.vm_id):
            yield (
                f"has a pending change that would detach its disk {drive.volume} from {interface} at the next start;"
                f" run `qm set {vm.vm_id} --revert {interface}`"
            )


def _disk_obstacles(vm: ObservedVm, deployed: DeployedVm, change: VmChange) -> Iterator[str]:
    """Apply the checks of PVE/API2/Qemu.pm in qemu-server, and protect the disks that the stack does not know."""
    if vm.is_protected and vm.drives.keys() & set(change.detached):
        yield f"has a protected VM, which cannot lose a disk; run `qm set {vm.vm_id} --protection 0`"
    if vm.snapshots and (moved := change.moved_disks(vm)):
        commands = join_names([f"`qm delsnapshot {vm.vm_id} {snapshot}`" for snapshot in vm.snapshots])
        yield (
            f"has a VM with snapshots, so {join_names(moved)} cannot move to another datastore; keep the datastore, or"
            f" delete the snapshots with {commands}"
        )
    if change.rewrites_disks:
        # The provider then deletes every disk that is not among its inputs (``vmUpdate``), or takes it over.
        known = {disk.get("interface") for disk in deployed.devices("disks")}
        for interface, drive in vm.drives.items():
            if interface not in known:
                yield (
                    f"has got the disk {drive.volume} at {interface} since this update began, and the provider would"
                    " detach it; run `talos-stacks up` again, which leaves that disk attached"
                )
