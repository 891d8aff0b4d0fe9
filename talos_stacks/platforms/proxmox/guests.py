"""Which guest of Proxmox VE is a node's VM.

Proxmox VE gives the ID of a deleted VM to the next guest, and the provider knows a VM only by its ID. The program and
the commands share this rule.
"""

import asyncio
import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Self

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm, observe_vm
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.platforms.clients import CHECKED_BY_PROGRAM, ProxmoxLogin, deployed_proxmox_login, platform_client
from talos_stacks.state import StateIndex, StateResource, reveal
from talos_stacks.state.proxmox import recorded_uuid

MANUAL = "docs/how-to/proxmox.md#if-a-node-has-the-wrong-vm"
NO_CLIENT = "its provider has no endpoint and API token in the state"
_CONCURRENCY = 10
GUARD_VMS = "talos-lifecycle:index:guardVms"
"""The token of the lifecycle provider's function whose argument ``vms`` is the text of ``LeavingVms``."""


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
    return f"talos-stacks recover --forget-vm {node}"


@dataclass(frozen=True)
class FoundGuest:
    """The guest with a VM's ID. ``guest`` is None if there is none, or if ``error`` says why it could not be read."""

    identity: VmIdentity
    guest: Guest | None = None
    error: str = ""
    vm: ObservedVm | None = None


def proxmox_vms(state: StateIndex, without: Collection[str] = ()) -> list[StateResource]:
    """Return the nodes' VMs that a deletion would reach, except for those with these URNs."""
    vms = (item for item in state if item.type == tokens.PROXMOX_VM and item.is_machine)
    return [vm for vm in vms if not vm.is_pending_replacement and vm.urn not in without]


def find_guests(vms: Sequence[StateResource], state: StateIndex) -> list[FoundGuest]:
    """Return the guest of each VM. The state must be decrypted, because it has the provider's API token."""

    async def find_all() -> list[FoundGuest]:
        slots = asyncio.Semaphore(_CONCURRENCY)
        return await asyncio.gather(*(_find(vm, state, slots) for vm in vms))

    return asyncio.run(find_all())


def provider_client(resource: StateResource, state: StateIndex) -> Client | None:
    """Return a client with the settings of a resource's provider, or None if the decrypted state lacks them."""
    provider = reveal(state.provider_inputs(resource))
    login = deployed_proxmox_login(provider, provider.get("apiToken"))
    return platform_client(login, state) if login else None


async def _find(vm: StateResource, state: StateIndex, slots: asyncio.Semaphore) -> FoundGuest:
    identity, client = VmIdentity.of(vm, state), provider_client(vm, state)
    if client is None:
        return FoundGuest(identity, error=NO_CLIENT)
    async with slots:
        return await _read_guest(identity, client)


async def _read_guest(identity: VmIdentity, client: Client) -> FoundGuest:
    """Return the guest that has a VM's ID now. This closes the client."""
    try:
        async with client:
            entry = await client.find_guest(identity.vm_id)
            if entry is None:
                return FoundGuest(identity)
            observed = await observe_vm(client, entry["node"], identity.vm_id) if entry["type"] == "qemu" else None
    except ProxmoxError as error:
        return FoundGuest(identity, error=str(error))
    return FoundGuest(identity, Guest.of(entry, observed), vm=observed)


@dataclass(frozen=True)
class LeavingVms:
    """The VMs that the running update will delete, to check them once more after each node's drain and reset.

    Pulumi deletes a node's Membership and then its VM, and runs nothing of the program between the two. So the program
    passes the VMs to the lifecycle provider, in a function call. Unlike an input, that leaves no token in the state.
    """

    login: ProxmoxLogin
    identities: Sequence[VmIdentity]

    @property
    def text(self) -> str:
        """The input of ``parse``. It contains the API token."""
        return json.dumps(asdict(self))

    @classmethod
    def parse(cls, text: str) -> Self:
        fields = json.loads(text)
        return cls(ProxmoxLogin(**fields["login"]), [VmIdentity(**entry) for entry in fields["identities"]])

    async def require_own_vm(self, node: str) -> None:
        """Raise OperationError if Pulumi could delete another guest instead of a removed node's VM."""
        identity = next((identity for identity in self.identities if identity.node == node), None)
        if identity is None:
            return
        found = await _read_guest(identity, platform_client(self.login, CHECKED_BY_PROGRAM))
        stopped = f"{node} has left the cluster, but guest {identity.vm_id} was not deleted"
        if found.error:
            raise OperationError(
                f"{stopped}, because it could not be read ({found.error}); remove that cause, and run the same command"
                " again"
            )
        if found.guest and (problem := identity.problem(found.guest)):
            raise OperationError(f"{stopped}: {node} {problem}")
