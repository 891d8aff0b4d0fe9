"""Why Proxmox VE would reject the update or the deletion of a VM, or why that would lose a disk.

Each reason continues a sentence that starts with the node's name, and ends with the fix.
"""

from collections.abc import Iterator

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.findings import join_names

from ..rejections import unreadable_machine
from .deployed import DeployedVm
from .identity import identity_problem
from .observations import Observation
from .vm_change import VmChange

_HA_TRANSITIONS = frozenset({"fence", "freeze", "migrate", "recovery", "relocate"})
"""Among ``$valid_service_states`` in PVE/HA/Manager.pm."""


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
    """Yield what is changing a VM right now."""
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
    """Yield why a VM would not start again, or would start without one of its disks."""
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
