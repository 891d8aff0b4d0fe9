"""What `status` asks Proxmox VE: which hosts are offline, and what has become of the VMs that updates gave up."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import observe_vm
from talos_stacks.findings import join_names
from talos_stacks.platforms.proxmox.guests import NO_CLIENT, Guest, VmIdentity, provider_client, proxmox_vms
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import MANUAL, stale_uuids, stale_vms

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


@dataclass
class StaleVmReport:
    """``findings`` has the stale VMs that run, or that may. ``notes`` has the others that still exist."""

    findings: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


async def query_stale_vms(state: StateIndex) -> StaleVmReport:
    """Query Proxmox VE if the decrypted state has stale VMs. The token goes only to the endpoint in the state."""
    report = StaleVmReport()
    in_use = {vm.id for vm in state.machines.values()}  # A failed update can leave the record of a VM that stays.
    recorded = {vm_id: name for vm_id, name in stale_vms(state).items() if vm_id not in in_use}
    pool, uuids = state.only("PoolLegacy"), stale_uuids(state, recorded)
    for vm_id, name in recorded.items():
        subject = f"{name}: its stale VM {vm_id}"
        client = provider_client(pool, state) if pool else None
        if pool is None or client is None:
            report.findings.append(f"{subject} cannot be checked: {NO_CLIENT}")
            continue
        identity = VmIdentity(name, int(vm_id), uuids.get(vm_id, ""), [str(pool.id)])
        try:
            async with client:
                await _check_stale_vm(client, identity, subject, report)
        except ProxmoxError as error:
            report.findings.append(f"{subject} cannot be checked: {error}")
    return report


async def _check_stale_vm(client: Client, identity: VmIdentity, subject: str, report: StaleVmReport) -> None:
    entry = await client.find_guest(identity.vm_id)
    if entry is None or not identity.can_be(entry):
        return
    host = entry["node"]
    if not (await client.hosts()).get(host):  # The entry's status is that of the moment before the host failed.
        report.notes.append(f"{subject} is on {host}, which is offline; keep it from starting there ({MANUAL})")
        return
    vm = await observe_vm(client, host, identity.vm_id)
    if identity.difference(Guest.of(entry, vm)):  # Another guest has got the ID.
        return
    removal = "`talos-stacks preview` prints the command that deletes it"
    if vm.config.get("onboot"):
        condition = "runs" if vm.is_running else "starts at boot"
        report.findings.append(f"{subject} {condition} on {host} with the node's address; `talos-stacks up` stops it")
    elif vm.is_running:
        report.findings.append(f"{subject} runs on {host} with the node's address; {removal}")
    else:
        report.notes.append(f"{subject} is stopped on {host}; {removal}")
