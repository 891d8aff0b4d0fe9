"""Decide what an update does while hosts are offline, before it registers anything.

Proxmox VE passes every request about a VM or a file on to its host, so nothing there can be read, changed or deleted.
A node on such a host is held, unless the stack file replaces or retires it. Then its VM is given up.
"""

import os
from collections.abc import Iterator, Mapping
from itertools import count
from typing import Any

import pulumi

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.internal_variables import UNREACHABLE_VMS
from talos_stacks.pulumi_state import StateIndex, StateResource
from talos_stacks.pulumi_state.host_outage import HostOutage, stale_vms
from talos_stacks.topology import ProxmoxNode

from ..base import OutageArgs
from .deployed import deployed_vms
from .provider import settings_of, vm_of
from .queries import open_client
from .stale import StaleVms, describe_fence, fence_command, handle_stale_vms

MANUAL = "docs/how-to/proxmox.md#if-a-host-is-down"


async def find_outage(args: OutageArgs) -> tuple[HostOutage, list[Finding]]:
    """Return the outage, and an error for each VM that cannot be created because of it. Stale VMs are stopped."""
    state = StateIndex(args.state)
    recorded = stale_vms(state)
    unknown = HostOutage(stale_vms=recorded)
    has_vms = bool(recorded or state.recorded("VmLegacy"))
    client = await open_client(settings_of(args.topology), args.config) if has_vms else None
    if client is None:
        return unknown, []
    try:
        async with client:
            site = _Site(args, await client.hosts(), await client.guests())
            pool = state.outputs("PoolLegacy").get("poolId")
            earlier = await handle_stale_vms(client, site.unclaimed(recorded), site.guests, pool, site.is_offline)
            has_quorum = not site.has_offline_host or await client.has_quorum()
    except ProxmoxError as error:
        hint = f"; if the host of platform.endpoint is down, use another one ({MANUAL})" if error.status is None else ""
        pulumi.log.warn(f"could not check whether the hosts are online: {error}{hint}")
        return unknown, []
    errors = [] if args.deletes_all else [*site.placement_errors(has_quorum=has_quorum), *site.ha_errors()]
    for line in () if errors else site.describe_holds():
        pulumi.log.warn(line)
    return site.outage(earlier), errors


class _Site:
    """The stack's VMs and files, and what Proxmox VE reports about their hosts."""

    def __init__(self, args: OutageArgs, hosts: Mapping[str, bool], guests: Mapping[int, Mapping[str, Any]]) -> None:
        self._args = args
        self._hosts = dict(hosts)
        self.guests = guests
        self._settings = settings_of(args.topology)
        self._state = StateIndex(args.state)
        self._vms = deployed_vms(args.state)
        self._nodes = {node.name: vm_of(node) for node in args.topology.nodes}
        # HA may have recovered a VM elsewhere, so the state's host does not count.
        actual = {name: guests[vm.vm_id]["node"] for name, vm in self._vms.items() if vm.vm_id in guests}
        for name in actual.keys() & os.environ.get(UNREACHABLE_VMS, "").split():
            if actual[name] == self._vms[name].host:  # Otherwise HA has recovered the VM since the refresh.
                self._hosts[actual[name]] = False
        self._migrated = {name: host for name, host in actual.items() if host != self._vms[name].host}
        self._given_up: dict[str, str] = {}
        self._kept: dict[str, str] = {}
        for name, host in actual.items():
            if self.is_offline(host):
                is_deleted = args.deletes_all or name in args.replaced or name not in self._nodes
                (self._given_up if is_deleted else self._kept)[name] = host

    @property
    def has_offline_host(self) -> bool:
        """Whether any host of the Proxmox cluster is offline."""
        return not all(self._hosts.values())

    def is_offline(self, host: str) -> bool:
        """Return whether a host is offline, or has been removed from the Proxmox cluster."""
        return not self._hosts.get(host)

    def unclaimed(self, recorded: Mapping[str, str]) -> dict[int, str]:
        """Return the recorded VMs without those that the stack has or adopts."""
        claimed = {vm.vm_id for vm in self._vms.values()}
        claimed.update(node.vm_id for node in self._nodes.values() if node.adopt)
        return {int(vm_id): name for vm_id, name in recorded.items() if int(vm_id) not in claimed}

    def outage(self, earlier: StaleVms) -> HostOutage:
        """Return the outage. ``earlier`` has the VMs that earlier updates gave up."""
        used = {*self._given_up.values(), *self._kept.values(), self._settings.host}
        used.update(self._settings.host_of(node) for node in self._nodes.values())
        used.update(file.inputs["nodeName"] for file in self._state if file.kind == "File")
        stale = {**earlier.remaining, **{self._vms[name].vm_id: name for name in self._given_up}}
        hosts = {vm_id: self.guests[vm_id]["node"] for vm_id in stale}
        return HostOutage(
            offline=sorted(filter(self.is_offline, used)),
            held={name: host for name, host in self._kept.items() if not self._nodes[name].hold},
            given_up=self._given_up,
            urns=[resource.urn for resource in self._state if self._is_given_up(resource, stale)],
            cautions=list(self._cautions(stale)),
            stale_vms={str(vm_id): name for vm_id, name in stale.items()},
            stopping={str(vm_id): name for vm_id, name in earlier.stopping.items()},
            fences={str(vm_id): fence_command(host, vm_id) for vm_id, host in hosts.items() if self.is_offline(host)},
            migrated=self._migrated,
        )

    def _is_given_up(self, resource: StateResource, stale: Mapping[int, str]) -> bool:
        if resource.is_machine:
            return resource.name in self._given_up
        if resource.kind == "PoolLegacy":  # Proxmox VE deletes only an empty pool.
            return self._args.deletes_all and bool(stale)
        if resource.kind != "File" or not self.is_offline(host := resource.inputs["nodeName"]):
            return False
        if self._args.deletes_all or resource.is_superseded or resource.is_retained:
            return True
        is_shared = resource.inputs["datastoreId"] in self._settings.shared_datastores
        return not is_shared and host in self._given_up.values() and host not in self._kept.values()

    def _cautions(self, stale: Mapping[int, str]) -> Iterator[str]:
        for name, host in self._given_up.items():
            vm_id = self._vms[name].vm_id
            yield (
                f"{host} is offline, so the update gives up VM {vm_id} of {name} with all data on its disks. If {host}"
                f" only reboots, wait for it instead. {describe_fence(host, vm_id)}"
            )
        if self._args.deletes_all and stale:
            pool = self._state.outputs("PoolLegacy").get("poolId")
            commands = join_names([f"`qm destroy {vm_id} --purge`" for vm_id in sorted(stale)])
            yield (
                f"the pool {pool} stays with the VMs that are given up; to delete them with their disks, stop them"
                f" and run {commands} on their hosts, and then `pveum pool delete {pool}`"
            )

    def describe_holds(self) -> Iterator[str]:
        """Yield a warning for each node that is held because of its host."""
        for name, host in self._kept.items():
            if not self._nodes[name].hold:
                yield (
                    f"{name} is held, because its host {host} is offline. To give up its VM and its data, and rebuild"
                    f" it, set {self._rebuild_keys(self._nodes[name])} for it ({MANUAL})"
                )

    def ha_errors(self) -> Iterator[Finding]:
        """Yield an error for each VM that would be given up, but that HA would start again beside its successor."""
        for name in self._given_up:
            vm_id = self._vms[name].vm_id
            if self.guests[vm_id].get("hastate") not in (None, "ignored", "disabled"):
                message = f"VM {vm_id} of {name} cannot be given up, because HA would start it again"
                hint = f"wait until HA has recovered it, or run `ha-manager remove vm:{vm_id}` as root on another host"
                yield Finding(Location(path=("nodes",)), message, hint)

    def placement_errors(self, *, has_quorum: bool) -> Iterator[Finding]:
        """Yield an error for each new VM that the outage keeps from being created."""
        for name, node in self._nodes.items():
            vm = self._vms.get(name)
            if vm and name not in self._args.replaced:
                continue
            location, host = self._args.topology.place_of(node), self._settings.host_of(node)
            vm_id = node.desired_vm_id(vm.vm_id if vm else None)
            owner = self.guests.get(vm_id)
            if node.adopt:
                if owner and self.is_offline(owner["node"]):
                    problem = f"cannot be imported, because its host {owner['node']} is offline"
                    yield Finding.at((*location, "vmId"), vm_id, problem, "wait for that host")
                continue
            if self.is_offline(host):
                problem = "is offline" if host in self._hosts else "is not in the Proxmox cluster"
                hint = f"use {join_names(self._online_hosts(), conjunction='or')}"
                yield Finding.at((*location, "host"), host, f"{problem}, so {name} cannot be created there", hint)
            elif not has_quorum:
                problem = f"cannot create the VM of {name}, because the Proxmox cluster has lost quorum"
                hint = f"bring a host back, or make sure that the others are off and run `pvecm expected 1` ({MANUAL})"
                yield Finding.at((*location, "host"), host, problem, hint)
            if owner and self.is_offline(owner["node"]):
                problem = f"stays taken while {owner['node']} is offline"
                hint = f"wait for that host, or set `vmId: {self._free_id(node)}` ({MANUAL})"
                if vm and name not in self._given_up:  # The stack file may be older than a rebuild.
                    hint = f"{vm.keeping_hint(name)}; to replace it, {hint}"
                yield Finding.at((*location, "vmId"), vm_id, problem, hint)

    def _online_hosts(self) -> list[str]:
        return sorted(host for host in self._hosts if not self.is_offline(host))

    def _rebuild_keys(self, node: ProxmoxNode) -> str:
        host = self._settings.host_of(node)
        if self.is_offline(host):
            host = next(iter(self._online_hosts()), "HOST")
        return f"`host: {host}` and `vmId: {self._free_id(node)}`"

    def _free_id(self, node: ProxmoxNode) -> int:
        """Return an ID that no guest or node has, and that is not the default of a later node."""
        taken = {*self.guests, *(other.vm_id for other in self._nodes.values())}
        return next(vm_id for vm_id in count(node.vm_id + 1000, 1000) if vm_id not in taken)
