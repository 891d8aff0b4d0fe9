"""Find out whether nodes are silent because their Proxmox VE host is offline. That needs another runbook."""

import asyncio
from collections.abc import Collection

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.findings import join_names
from talos_stacks.platforms.proxmox.vm_guests import provider_client, proxmox_vms
from talos_stacks.state import StateIndex
from talos_stacks.state.host_outage import MANUAL

_TIMEOUT_SECONDS = 10.0
"""The API's endpoint may be on the host that is down, and `status` must not wait long for it."""


async def query_offline_hosts(state: StateIndex, silent_nodes: Collection[str]) -> list[str]:
    """Return a finding for each offline host of these nodes. The token goes only to the endpoint in the state."""
    vms = [vm for vm in proxmox_vms(state) if vm.node_name in silent_nodes]
    client = provider_client(vms[0], state) if vms else None
    if client is None:
        return []
    unchecked = "cannot check whether a Proxmox VE host is offline"
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS), client:
            is_online, guests = await client.hosts(), await client.guests()
    except TimeoutError:
        return [f"{unchecked}: its API did not answer within {_TIMEOUT_SECONDS:g} s; see {MANUAL}"]
    except ProxmoxError as error:
        return [f"{unchecked}: {error}"]
    # The state may have another host, because HA or an administrator can move a VM.
    hosts = {str(vm_id): guest["node"] for vm_id, guest in guests.items()}
    nodes: dict[str, list[str]] = {}
    for vm in vms:
        host = hosts.get(str(vm.id))
        if host and not is_online.get(host):
            nodes.setdefault(host, []).append(vm.node_name)
    return [f"the host {host} of {join_names(sorted(names))} is offline; see {MANUAL}" for host, names in nodes.items()]
