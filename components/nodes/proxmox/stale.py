"""The VMs that updates have given up. Each still has its node's address, certificates and etcd data.

The API cannot change such a VM while its host is offline: its configuration, its lock and its firewall options all have
``proxyto => 'node'``. Firewall rules do not, but apply only where the firewall is on already. ``startall`` would skip
an HA resource, but adding one needs Sys.Console on ``/``, and arms the watchdog that reboots a host without quorum.

Root on another host can change the VM, because its configuration is in the cluster file system. A host reads that after
it has quorum, and before it starts any VM (``startall`` in PVE/API2/Nodes.pm).
"""

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import pulumi

from talos_stacks.clients.proxmox import NO_ROUTE, Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm, observe_vm
from talos_stacks.platforms.proxmox.checks import removal_command
from talos_stacks.platforms.proxmox.guests import Guest, VmIdentity
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import stale_uuids

from ...runtime.sdk import is_dry_run
from ..base import PlatformArgs
from .observations import POLL_INTERVAL
from .provider import settings_of
from .queries import open_client


@dataclass
class StaleVms:
    """The recorded VMs that still exist. Each mapping has the node's name by VM ID."""

    remaining: dict[int, str] = field(default_factory=dict)
    stopping: dict[int, str] = field(default_factory=dict)
    """Those that start at boot, and that an update therefore stops."""


def fence_command(host: str, vm_id: int) -> str:
    return shlex.join(["sed", "-i", "/^onboot:/d", f"/etc/pve/nodes/{host}/qemu-server/{vm_id}.conf"])


def describe_fence(host: str, vm_id: int) -> str:
    return (
        f"If {host} returns, VM {vm_id} starts with the node's address and credentials, and talos-stacks cannot prevent"
        f" that. To prevent it, run this as root on another host: `{fence_command(host, vm_id)}`"
    )


async def handle_stale_vms(
    client: Client,
    recorded: Mapping[int, str],
    guests: Mapping[int, Mapping[str, Any]],
    pool: str | None,
    is_offline: Callable[[str], bool],
    *,
    uuids: Mapping[str, str],
    stops_all: bool = False,
) -> StaleVms:
    """Report the recorded VMs that still exist, and return them. An update also stops those that start at boot.

    Raises ``pulumi.RunError`` if one cannot be stopped. With ``stops_all``, every one on a host that answers is
    stopped, and one that cannot be read raises ProxmoxError. ``uuids`` has the known UUIDs of the VMs, by their IDs.
    """
    stale = StaleVms()
    for vm_id, name in recorded.items():
        guest = guests.get(vm_id)
        identity = VmIdentity(name, vm_id, uuids.get(str(vm_id), ""), [pool] if pool else [])
        if guest is None or not identity.can_be(guest):
            continue
        host = guest["node"]
        try:
            vm = None if is_offline(host) else await observe_vm(client, host, vm_id)
        except ProxmoxError as error:
            if stops_all and error.status != NO_ROUTE:  # Proxmox VE lists a dead host as online for a while.
                raise
            pulumi.log.warn(f"could not check whether VM {vm_id}, the stale VM of {name}, runs again: {error}")
            stale.remaining[vm_id] = name
            continue
        if vm is None:
            pulumi.log.warn(f"the old VM of {name} was given up on {host}. {describe_fence(host, vm_id)}")
        elif difference := identity.difference(Guest.of(guest, vm)):
            pulumi.log.warn(f"VM {vm_id} has the ID of the stale VM of {name}, but {difference}, so it is left alone")
            continue
        else:
            must_stop = stops_all or bool(vm.config.get("onboot"))
            await _report(client, name, vm, must_stop=must_stop)
            if must_stop:
                stale.stopping[vm_id] = name
        stale.remaining[vm_id] = name
    return stale


async def _report(client: Client, name: str, vm: ObservedVm, *, must_stop: bool) -> None:
    """A VM that runs without ``onboot`` was started on purpose, such as to copy its data, and is left alone."""
    host, vm_id = vm.host, vm.vm_id
    subject = f"{host} is back with VM {vm_id}, the stale VM of {name} that was given up"
    removal = f"to delete it with its disks, run this on {host}: `{removal_command(vm_id)}`"
    if not must_stop:
        condition = "It runs" if vm.is_running else "Do not start it"
        pulumi.log.warn(f"{subject}. {condition}, with the address and the identity of {name}; {removal}")
    elif is_dry_run():
        pulumi.log.warn(f"{subject}. The update stops it first, and keeps it from starting at boot; {removal}")
    else:
        try:
            await client.stop_permanently(host, vm_id, POLL_INTERVAL)
        except ProxmoxError as error:
            raise pulumi.RunError(f"{subject}. It cannot be stopped: {error}; {removal}") from None
        pulumi.log.warn(f"{subject}. It is now stopped, and no longer starts at boot; {removal}")


class ReturningHosts:
    """Asks for the host of a rebuilt node's old VM again, before and after the new VM is created."""

    def __init__(self, args: PlatformArgs) -> None:
        self._args = args
        self._state = state = StateIndex(args.state)
        self._pool = state.outputs("PoolLegacy").get("poolId")
        self._uuids = stale_uuids(state, args.outage.stale_vms)
        self._old_vms: dict[int, str] = {}
        for vm_id, name in args.outage.stale_vms.items():
            if name in args.outage.given_up or name not in state.machines:
                self._old_vms[int(vm_id)] = name

    def hooks(self, name: str, others: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return the hooks of a node's VM. The creation can take minutes, so the host is also checked afterward."""
        if name not in self._old_vms.values():
            return others
        hook = pulumi.ResourceHook(f"stop the old VM of {name}", self._stop_old_vms)
        return pulumi.ResourceHookBinding.merge(
            others, pulumi.ResourceHookBinding(before_create=[hook], after_create=[hook])
        )

    async def _stop_old_vms(self, args: pulumi.ResourceHookArgs) -> None:
        client = await open_client(settings_of(self._args.topology), self._args.config, self._state)
        if client is None:  # Without a token, no update gives up a VM.
            return
        try:
            async with client:
                hosts, guests = await client.hosts(), await client.guests()
                returned = {
                    vm_id: name
                    for vm_id, name in self._old_vms.items()
                    if name == args.name and vm_id in guests and hosts.get(guests[vm_id]["node"])
                }
                await handle_stale_vms(
                    client, returned, guests, self._pool, lambda _: False, uuids=self._uuids, stops_all=True
                )
        except ProxmoxError as error:
            raise pulumi.RunError(
                f"{args.name}: its rebuild has stopped, because its old VM may run again with the same address:"
                f" {error}; run `talos-stacks up` again once Proxmox VE answers"
            ) from None
