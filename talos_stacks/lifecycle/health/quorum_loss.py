"""Determine whether etcd has permanently lost quorum. An unknown node state never counts as proof of quorum loss."""

import asyncio
import contextlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum
from ipaddress import ip_address

from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.models import ClusterMember, EtcdStatus
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.etcd import UnknownMember
from talos_stacks.lifecycle.health.installation import RECONFIGURE, may_reconfigure
from talos_stacks.lifecycle.health.members import EtcdCluster


class EtcdDataState(Enum):
    """The state of etcd's data on a control plane. The values appear in messages."""

    HAS_LEADER = "its etcd member has a leader"
    HAS_DATA = "has etcd data, but its member has no leader"
    EMPTY = "has no etcd data and is waiting to be bootstrapped"
    FAILED = "has no etcd data, and its etcd service has failed"
    UNCONFIGURED = "is in maintenance mode, and gets its machine config"
    UNKNOWN = "the state of etcd is unknown"


@dataclass(frozen=True)
class EtcdDataObservation:
    """The etcd data state of one node. ``detail`` is a more specific description, if there is one."""

    machine: Addressable
    state: EtcdDataState
    detail: str = ""
    status: EtcdStatus | None = None

    @property
    def has_data(self) -> bool:
        """Whether the node is known to have an etcd database."""
        return self.state in (EtcdDataState.HAS_LEADER, EtcdDataState.HAS_DATA)

    def __str__(self) -> str:
        return f"{self.machine.name}: {self.detail or self.state.value}"


async def observe_cluster(
    client_pool: ClientPool, control_planes: Sequence[Addressable], lost: Collection[str]
) -> list[EtcdDataObservation]:
    """Query every control plane and every unknown member. Nodes in ``lost`` are included only if they respond."""
    cluster = EtcdCluster.of(await etcd.views(client_pool, control_planes))
    others = [
        UnknownMember(state.info.hostname or state.id, state.view.address)
        for state in cluster.unknown_members
        if state.view
    ]
    if not cluster.members:
        others = await _discovered(client_pool, control_planes, [view for view in cluster.views if view.responds])
    results = await asyncio.gather(*(observe_node(client_pool, machine) for machine in (*control_planes, *others)))
    return [
        result for result in results if result.state is not EtcdDataState.UNKNOWN or result.machine.name not in lost
    ]


async def _discovered(
    client_pool: ClientPool, control_planes: Sequence[Addressable], responding: Sequence[Addressable]
) -> list[UnknownMember]:
    """Return the other control planes that cluster discovery knows: without a leader, etcd lists no members.

    Discovery may be disabled, and it forgets a machine 30 minutes after its last contact.
    """
    names, addresses = {node.name for node in control_planes}, {str(node.address) for node in control_planes}
    discovered: dict[str, UnknownMember] = {}
    for machine in responding:
        with contextlib.suppress(TalosError):
            for member in await (await client_pool.client(machine)).cluster_members():
                known = member.hostname in names or addresses.intersection(member.addresses)
                if member.is_control_plane and member.addresses and not known:
                    discovered.setdefault(member.hostname, UnknownMember(member.hostname, _nearest(member, machine)))
    return list(discovered.values())


def _nearest(member: ClusterMember, machine: Addressable) -> str:
    """Return the member's address that shares the longest prefix with the machine's, and so most likely its network."""
    own = int(ip_address(str(machine.address)))
    return min(member.addresses, key=lambda address: int(ip_address(address)) ^ own)


async def observe_node(client_pool: ClientPool, machine: Addressable) -> EtcdDataObservation:
    """Query one node."""
    try:
        return await _query(client_pool, machine)
    except TalosError as error:
        if await in_maintenance(client_pool, machine):
            if may_reconfigure(machine.name):
                return EtcdDataObservation(machine, EtcdDataState.UNCONFIGURED)
            hint = f"if its console shows that too, set {RECONFIGURE}={machine.name} to configure it"
            return EtcdDataObservation(machine, EtcdDataState.UNKNOWN, f"the node is in maintenance mode; {hint}")
        return EtcdDataObservation(machine, EtcdDataState.UNKNOWN, error.message)


async def _query(client_pool: ClientPool, machine: Addressable) -> EtcdDataObservation:
    client = await client_pool.client(machine)
    service = (await client.services()).get("etcd")
    if service is None:
        return EtcdDataObservation(machine, EtcdDataState.UNKNOWN, "the node has no etcd service yet")
    if service.state == "Running":
        status = await etcd.running_status(client, service)
        if status is None:
            return EtcdDataObservation(machine, EtcdDataState.HAS_DATA, f"has etcd data; {etcd.WAITS_FOR_QUORUM}")
        state = EtcdDataState.HAS_LEADER if status.leader else EtcdDataState.HAS_DATA
        return EtcdDataObservation(machine, state, status=status)
    if await client.has(etcd.DATA):
        return EtcdDataObservation(
            machine, EtcdDataState.HAS_DATA, f"has etcd data, and etcd is {service.state}: {service.message}"
        )
    if service.state == "Preparing":
        return EtcdDataObservation(machine, EtcdDataState.EMPTY)
    if etcd.failed_before_start(service):
        return EtcdDataObservation(machine, EtcdDataState.FAILED)
    return EtcdDataObservation(machine, EtcdDataState.UNKNOWN, f"etcd is {service.state}: {service.message}")
