"""Which guest of Proxmox VE is a node's VM (ADR 76).

Proxmox VE gives the ID of a deleted VM to the next guest, and the provider knows a VM only by its ID. The program and
the commands share this rule.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Self

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.core import tokens
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.vm_uuids import recorded_uuid

MANUAL = "docs/reference/proxmox.md#if-a-node-has-the-wrong-vm"


@dataclass(frozen=True)
class Guest:
    """What Proxmox VE reports about the guest that has a VM's ID. A container has no UUID."""

    name: str
    pool: str | None
    uuid: str
    is_container: bool = False

    @classmethod
    def of(cls, entry: Mapping[str, Any], vm: ObservedVm | None) -> Self:
        """Combine a guest's entry in the cluster's resources with its VM, which is None for a container."""
        if vm is None:
            return cls(entry.get("name", ""), entry.get("pool"), "", is_container=True)
        return cls(vm.name, entry.get("pool"), vm.uuid)


@dataclass(frozen=True)
class VmIdentity:
    """What the state knows about a node's VM, apart from the values that a refresh overwrites."""

    node: str
    vm_id: int
    uuid: str = ""
    """Empty until an update has recorded it."""
    pools: Collection[str] = ()
    """The stack's pool. There are two while it is renamed."""
    is_confirmed: bool = False
    """Whether the node has reported ``uuid`` in this update, so that the VM's name and pool do not matter."""

    @classmethod
    def of(cls, vm: StateResource, state: StateIndex) -> Self:
        """Read the identity of a VM in the state."""
        shared = (item for item in state if item.kind == "PoolLegacy" and item.is_within(tokens.PROXMOX_PLATFORM))
        pools = tuple(str(item.id) for item in shared)
        return cls(vm.name, int(vm.outputs.get("vmId") or 0), recorded_uuid(vm, state), pools)

    def difference(self, guest: Guest) -> str:
        """Return how a guest differs from the node's VM, or an empty string if it is that VM."""
        has_name, is_in_pool = guest.name == self.node, guest.pool in self.pools
        if self.is_confirmed and self.uuid in ("", guest.uuid):
            return ""
        if guest.is_container:
            return "is a container"
        # A copy that is restored from a backup can have the UUID, so the UUID alone does not make a guest the node's.
        if not has_name and not is_in_pool:
            return f"is named {guest.name or 'differently'} and is not in the stack's pool"
        if self.uuid:
            return "" if guest.uuid == self.uuid else f"has the UUID {guest.uuid or 'none'} instead of {self.uuid}"
        if not has_name:
            return f"is named {guest.name or 'differently'}, and the state has no UUID to compare"
        if not is_in_pool:
            return "is not in the stack's pool, and the state has no UUID to compare"
        return ""

    def can_be(self, entry: Mapping[str, Any]) -> bool:
        """Return whether a guest's entry in the cluster's resources leaves it possible that it is the node's VM.

        Nothing else is known while its host is offline. An entry has no UUID, and may lack the name and the pool.
        """
        if entry["type"] != "qemu":
            return False
        guest = Guest(entry.get("name") or self.node, entry.get("pool"), self.uuid)
        return (guest.name, guest.pool) == (self.node, None) or not self.difference(guest)

    def problem(self, guest: Guest) -> str:
        """Return the ``difference`` with its fixes, as the rest of a sentence that starts with the node's name."""
        difference = self.difference(guest)
        if not difference:
            return ""
        problem = (
            f"has the VM ID {self.vm_id}, but that guest {difference}, so it is left alone; if it has only got the ID"
            f" of a deleted VM, run `{forget_command(self.node)}`"
        )
        if guest.is_container:
            return f"{problem} ({MANUAL})"
        commands = []
        if guest.name != self.node:
            commands.append(f"`qm set {self.vm_id} --name {self.node}`")
        if self.difference(Guest(self.node, guest.pool, guest.uuid)):
            commands.append(f"`talos-stacks recover --accept-vm {self.node}`")
        return f"{problem}; only if it is the node's own VM, run {' and then '.join(commands)} ({MANUAL})"


def forget_command(node: str) -> str:
    """Return the command that removes a node's VM from the state, and leaves the guest as it is."""
    return f"talos-stacks recover --forget-vm {node}"
