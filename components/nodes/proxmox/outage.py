"""Decide what an update does while hosts are offline, before it registers anything.

Proxmox VE passes every request about a VM or a file on to its host, so nothing there can be read, changed or deleted.
A node on such a host is held, unless the stack file replaces or retires it. Then its VM is given up.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any

import pulumi

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import NODE_PROBE
from talos_stacks.lifecycle.health.quorum import majority
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.platforms.proxmox.checks import keeping_hint
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.proxmox import MANUAL, HostOutage, stale_uuids, stale_vms
from talos_stacks.topology import ProxmoxNode

from ...runtime.registry import current_program
from ..base import OutageArgs
from .deployed import deployed_vms
from .provider import settings_of, vm_of
from .queries import open_client
from .stale import StaleVms, describe_fence, fence_command, handle_stale_vms

_NO_QUORUM_HINT = f"bring a host back, or make sure that the others are off and run `pvecm expected 1` ({MANUAL})"


@dataclass(frozen=True)
class _Votes:
    """The etcd members, by node name. The default stands for an outage that affects none."""

    lost: Sequence[str] = ()
    """The members on offline hosts."""
    remaining: Sequence[str] = ()
    has_quorum: bool = True


async def _count_votes(deployed: DeployedState, offline: Collection[str]) -> _Votes:
    """Return the votes while the ``offline`` nodes are down.

    The state decides only if etcd does not answer, because a restore removes members that the state still has.
    """
    joined = deployed.memberships - deployed.replaced_nodes
    control_planes = {name for name in joined if deployed.role_of(name) == "controlplane"}
    if control_planes.isdisjoint(offline):
        return _Votes()
    voters = {*control_planes, *deployed.remaining_kubeadm_control_planes}
    can_serve = deployed.is_bootstrapped
    if deployed.talos_cas and not deployed.remaining_kubeadm_control_planes and not control_planes.issubset(offline):
        cluster = await _query_votes(deployed, sorted(control_planes))
        if cluster.has_quorum is not None:
            can_serve = cluster.has_quorum
        if cluster.members:
            voters = {member.name for member in cluster.voters}
    remaining = sorted(voters.difference(offline))
    has_quorum = can_serve and len(remaining) >= majority(len(voters))
    return _Votes(sorted(voters.intersection(offline)), remaining, has_quorum)


async def _query_votes(deployed: DeployedState, names: Sequence[str]) -> EtcdCluster:
    control_planes = [NodeRef(name, deployed.locations[name]) for name in names]
    async with NODE_PROBE.client_pool(admin_candidates(deployed)[0]) as client_pool:
        return EtcdCluster.of(await etcd.views(client_pool, control_planes))


async def find_outage(args: OutageArgs) -> tuple[HostOutage, list[Finding]]:
    """Return the outage, and an error for each step that it prevents. Stale VMs are stopped.

    If Proxmox VE cannot be queried, no node is held and no VM is replaced. Steps that need only Talos go on, because
    the endpoint may be on the dead host. Any other step of a VM stops at its own query.
    """
    state = StateIndex(args.state)
    recorded = stale_vms(state)
    unknown = HostOutage(stale_vms=recorded)
    has_vms = bool(recorded or state.recorded("VmLegacy"))
    client = await open_client(settings_of(args.topology), args.config, state) if has_vms else None
    if client is None:
        return unknown, []
    try:
        async with client:
            hosts = await client.hosts()
            quorum_obstacle = await _find_quorum_obstacle(client, hosts)
            site = _Site(args, hosts, await client.guests(), quorum_obstacle=quorum_obstacle)
            pool = state.outputs("PoolLegacy").get("poolId")
            earlier = await handle_stale_vms(
                client, site.unclaimed(recorded), site.guests, pool, site.is_offline, uuids=stale_uuids(state, recorded)
            )
    except ProxmoxError as error:
        hint = f"; if the host of platform.endpoint is down, use another one ({MANUAL})" if error.status is None else ""
        pulumi.log.warn(f"could not check whether the hosts are online: {error}{hint}")
        for vm_id, name in recorded.items():
            pulumi.log.warn(f"could not check whether VM {vm_id}, the stale VM of {name}, runs again")
        return unknown, [] if args.deletes_all else list(_unchecked_replacements(args, error))
    if args.deletes_all:
        return site.outage(earlier, {}), []
    votes = await _count_votes(args.deployed, site.offline_nodes)
    errors = [*site.placement_errors(), *site.giving_up_errors(votes), *site.first_update_errors(votes)]
    for line in () if errors else site.describe_holds(votes):
        pulumi.log.warn(line)
    return site.outage(earlier, site.rebuild_obstacles(votes)), errors


async def _find_quorum_obstacle(client: Client, hosts: Mapping[str, bool]) -> tuple[str, str] | None:
    """Return why the Proxmox cluster may be unable to create a VM, and the fix. Raises ProxmoxError."""
    has_quorum = all(hosts.values()) or await client.has_quorum()
    if has_quorum is not None:
        return None if has_quorum else ("the Proxmox cluster has lost quorum", _NO_QUORUM_HINT)
    online = sum(hosts.values())
    if 2 * online > len(hosts):  # By default, each host has one vote.
        return None
    problem = f"only {online} of {len(hosts)} hosts are online, and the token cannot see whether they have quorum"
    return problem, f"grant it Sys.Audit on /; if `pvecm status` shows no quorum, first {_NO_QUORUM_HINT}"


def _unchecked_replacements(args: OutageArgs, error: ProxmoxError) -> Iterator[Finding]:
    """A replacement erases its node first, so it must be known that the new VM can be created."""
    for node in args.topology.nodes:
        if node.name in args.replaced:
            problem = f"cannot be replaced, because its hosts could not be checked: {error}"
            hint = "run the same command again once Proxmox VE answers, or undo the change that replaces its VM"
            yield Finding.at(args.topology.place_of(node), node.name, problem, hint)


class _Site:
    """The stack's VMs and files, and what Proxmox VE reports about their hosts."""

    def __init__(
        self,
        args: OutageArgs,
        hosts: Mapping[str, bool],
        guests: Mapping[int, Mapping[str, Any]],
        *,
        quorum_obstacle: tuple[str, str] | None,
    ) -> None:
        self._args = args
        self._quorum_obstacle = quorum_obstacle
        self._hosts = dict(hosts)
        self.guests = guests
        self._settings = settings_of(args.topology)
        self._state = StateIndex(args.state)
        self._vms = deployed_vms(args.state)
        self._nodes = {node.name: vm_of(node) for node in args.topology.nodes}
        # HA may have recovered a VM elsewhere, so the state's host does not count.
        actual = {name: guests[vm.vm_id]["node"] for name, vm in self._vms.items() if vm.vm_id in guests}
        for name in actual.keys() & current_program().instructions.unreachable_vms:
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
    def offline_nodes(self) -> set[str]:
        return {*self._given_up, *self._kept}

    def is_offline(self, host: str) -> bool:
        """Return whether a host is offline, or has been removed from the Proxmox cluster."""
        return not self._hosts.get(host)

    def unclaimed(self, recorded: Mapping[str, str]) -> dict[int, str]:
        """Return the recorded VMs without those that the stack has or adopts."""
        claimed = {vm.vm_id for vm in self._vms.values()}
        claimed.update(node.vm_id for node in self._nodes.values() if node.adopt)
        return {int(vm_id): name for vm_id, name in recorded.items() if int(vm_id) not in claimed}

    def outage(self, earlier: StaleVms, rebuild_obstacles: Mapping[str, str]) -> HostOutage:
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
            rebuild_obstacles=rebuild_obstacles,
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
            # An update may fail and keep the VM, which must then start with its host. So the command comes afterward.
            fence = (
                f"If {host} returns, VM {vm_id} starts with the node's address and credentials. Once it is given up,"
                " talos-stacks prints the command with which root prevents that"
            )
            if self._args.deletes_all:
                fence = describe_fence(host, vm_id)
            yield (
                f"{host} is offline, so the update gives up VM {vm_id} of {name} with all data on its disks. If {host}"
                f" only reboots, wait for it instead. {fence}"
            )
        if self._args.deletes_all and stale:
            pool = self._state.outputs("PoolLegacy").get("poolId")
            commands = join_names([f"`qm destroy {vm_id} --purge`" for vm_id in sorted(stale)])
            yield (
                f"the pool {pool} stays with the VMs that are given up; to delete them with their disks, stop them"
                f" and run {commands} on their hosts, and then `pveum pool delete {pool}`"
            )

    def describe_holds(self, votes: _Votes) -> Iterator[str]:
        """Yield a warning for each node that is held because of its host."""
        for name, host in self._kept.items():
            if not self._nodes[name].hold:
                yield f"{name} is held, because its host {host} is offline; {self._advice(name, votes)}"

    def first_update_errors(self, votes: _Votes) -> Iterator[Finding]:
        """Yield an error for each node on an offline host while the cluster is being created. None can be held yet."""
        if self._args.deployed.is_bootstrapped:
            return
        for name, host in self._kept.items():
            problem = f"has its VM on {host}, which is offline, and the cluster's first update needs every node"
            hint = self._advice(name, votes)
            yield Finding.at(self._args.topology.place_of(self._nodes[name]), name, problem, hint)

    def giving_up_errors(self, votes: _Votes) -> Iterator[Finding]:
        """Yield an error for each VM that the stack file asks to give up, although that cannot work."""
        for name, host in self._given_up.items():
            message = f"VM {self._vms[name].vm_id} of {name} on {host} cannot be given up"
            if obstacle := self._obstacle(name, votes):
                problem, hint = obstacle
                if name in self._nodes:
                    hint = f"{hint}; {keeping_hint(name, self._vms[name].host, self._vms[name].vm_id)}"
                yield Finding(Location(path=("nodes",)), f"{message}, because {problem}", hint)
            elif name in self._nodes and (others := self._blocking_members(name, votes)):
                message = f"{message}, because etcd takes no new member while another is down"
                yield Finding(Location(path=("nodes",)), message, f"also rebuild or retire {join_names(others)}")

    def rebuild_obstacles(self, votes: _Votes) -> dict[str, str]:
        """Return why each node that stays on an offline host cannot be rebuilt, and what helps instead."""
        obstacles = {}
        for name in self._kept:
            if obstacle := self._obstacle(name, votes) or self._quorum_obstacle:
                problem, hint = obstacle
                obstacles[name] = f"{name} cannot be rebuilt, because {problem}; {hint}"
        return obstacles

    def _advice(self, name: str, votes: _Votes) -> str:
        """Return the ways on for a node that stays on an offline host. They have a rebuild only if it is accepted."""
        if obstacle := self.rebuild_obstacles(votes).get(name):
            return obstacle
        keys = self._rebuild_keys(self._nodes[name])
        if others := self._blocking_members(name, votes):
            keys += f", in the update that rebuilds or retires {join_names(others)}"
        return f"wait for {self._kept[name]}, or give up the VM and its data, and rebuild the node: {keys} ({MANUAL})"

    def _obstacle(self, name: str, votes: _Votes) -> tuple[str, str] | None:
        """Return why a VM on an offline host cannot be given up, and the fix. Both advice and acceptance use this."""
        deployed, vm_id = self._args.deployed, self._vms[name].vm_id
        if self.guests[vm_id].get("hastate") not in (None, "ignored", "disabled"):
            hint = f"wait until HA has recovered it, or run `ha-manager remove vm:{vm_id}` as root on another host"
            return "HA would start it again", hint
        if votes.has_quorum or name not in deployed.memberships:
            return None
        lost = {**self._kept, **self._given_up}
        wait = f"wait for {join_names(sorted({lost[member] for member in votes.lost} or {lost[name]}))}"
        if not deployed.is_bootstrapped:
            problem = "it is unknown whether etcd has been bootstrapped"
            if deployed.has_imported_secrets:  # The cluster is older than this stack.
                return problem, wait
            return problem, f"{wait}, or start over with `talos-stacks destroy`, which erases all nodes"
        if not votes.remaining:
            hint = f"{wait}, or build a new cluster from a snapshot (docs/how-to/etcd.md#restore-to-new-machines)"
            return f"all etcd data is on {join_names(votes.lost)}", hint
        hint = f"{wait}, or first restore etcd from a snapshot (docs/how-to/etcd.md#restore-after-quorum-loss)"
        return "etcd has lost quorum", hint

    def _blocking_members(self, name: str, votes: _Votes) -> list[str]:
        """Return the dead members that stay, and so keep a control plane from joining."""
        if not self._nodes[name].is_controlplane:
            return []
        return [member for member in votes.lost if member in self._kept and member != name]

    def placement_errors(self) -> Iterator[Finding]:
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
            elif self._quorum_obstacle:
                reason, hint = self._quorum_obstacle
                yield Finding.at((*location, "host"), host, f"cannot create the VM of {name}, because {reason}", hint)
            if owner and self.is_offline(owner["node"]):
                problem = f"stays taken while {owner['node']} is offline"
                hint = f"wait for that host, or set `vmId: {self._free_id(node)}` ({MANUAL})"
                if vm and name not in self._given_up:  # The stack file may be older than a rebuild.
                    hint = f"{keeping_hint(name, vm.host, vm.vm_id)}; to replace it, {hint}"
                yield Finding.at((*location, "vmId"), vm_id, problem, hint)

    def _online_hosts(self) -> list[str]:
        return sorted(host for host in self._hosts if not self.is_offline(host))

    def _rebuild_keys(self, node: ProxmoxNode) -> str:
        host = self._settings.host_of(node)
        if self.is_offline(host):
            host = next(iter(self._online_hosts()), "HOST")
        removed = [key for key, is_set in (("`adopt`", node.adopt), ("`hold`", node.hold)) if is_set]
        removal = f", and remove {join_names(removed)}" if removed else ""
        vm_id = self._free_id(node) if node.vm_id in self.guests else node.vm_id
        return f"set `host: {host}` and `vmId: {vm_id}` for it{removal}"

    def _free_id(self, node: ProxmoxNode) -> int:
        """Return an ID that no guest or node has, and that is not the default of a later node."""
        taken = {*self.guests, *(other.vm_id for other in self._nodes.values())}
        return next(vm_id for vm_id in count(node.vm_id + 1000, 1000) if vm_id not in taken)
