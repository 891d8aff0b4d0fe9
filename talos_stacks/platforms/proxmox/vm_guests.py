"""Read the guests that have the IDs of a state's VMs. This needs no stack file, and goes where the provider would."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm, observe_vm
from talos_stacks.core import tokens
from talos_stacks.platforms.clients import deployed_proxmox_login, platform_client
from talos_stacks.platforms.proxmox.vm_identity import Guest, VmIdentity
from talos_stacks.state import StateIndex, StateResource, reveal

NO_CLIENT = "its provider has no endpoint and API token in the state"
_CONCURRENCY = 10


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
        return await read_guest(identity, client)


async def read_guest(identity: VmIdentity, client: Client) -> FoundGuest:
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
