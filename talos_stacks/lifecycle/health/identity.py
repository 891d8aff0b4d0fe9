"""Ask machines which nodes they are, before a step that would otherwise stop halfway.

The Talos client repeats the check before each call that changes a machine.
"""

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.errors import WrongMachineError
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.core.machine_identity import Roster, is_same_host
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE, NODE_PROBE, label

_PROBE = replace(NODE_PROBE, attempts=1)
"""A dead node must not delay a repair. A slow one is still checked before the call that changes it."""


async def require_identity(client_pool: ClientPool, machine: Addressable) -> bool:
    """Raise WrongMachineError if another machine answers at the node's address. Return whether the node answered.

    A machine that is down or in maintenance mode passes, because it cannot be changed with these credentials either.
    """
    if not has_talos(machine):
        return False
    try:
        await (await client_pool.client(machine)).require_identity()
    except WrongMachineError:
        raise
    except TalosError:
        return False
    return True


async def find_proven(machines: Sequence[Addressable], credentials: Credentials) -> set[str]:
    """Return the names of the nodes whose machines answer at these addresses."""
    async with COMMAND_PROBE.client_pool(credentials) as client_pool:
        results = await _check_all(client_pool, machines)
    return {machine.name for machine, result in zip(machines, results, strict=True) if result is True}


async def find_wrong_machines(
    control_planes: Sequence[Addressable], workers: Sequence[Addressable], credentials: Credentials
) -> list[str]:
    """Return a message for each node that its machine or etcd's member list contradicts."""
    async with _PROBE.client_pool(credentials) as client_pool:
        members, results = await asyncio.gather(
            _list_members(client_pool, control_planes), _check_all(client_pool, [*control_planes, *workers])
        )
    problems = [str(result) for result in results if isinstance(result, WrongMachineError)]
    if problems:
        return problems
    return list(_member_problems(members, control_planes, workers, credentials.roster))


def require_own_member(machine: Addressable, member: EtcdMember, roster: Roster) -> None:
    """Raise WrongMachineError if the etcd member at a node's address has the name of another node."""
    if other := roster.other_node(machine.name, member.hostname):
        raise WrongMachineError(label(machine), [f"etcd lists {other} at this address"])


async def _check_all(client_pool: ClientPool, machines: Sequence[Addressable]) -> list[bool | WrongMachineError]:
    async def check(machine: Addressable) -> bool | WrongMachineError:
        try:
            return await require_identity(client_pool, machine)
        except WrongMachineError as error:
            return error

    return await asyncio.gather(*map(check, machines))


async def _list_members(client_pool: ClientPool, control_planes: Sequence[Addressable]) -> list[EtcdMember]:

    async def query(machine: Addressable) -> tuple[EtcdMember, ...]:
        try:
            return await (await client_pool.client(machine)).etcd_members(local=True)
        except TalosError:
            return ()

    members: dict[int, EtcdMember] = {}
    for listed in await asyncio.gather(*map(query, filter(has_talos, control_planes))):
        members |= {member.id: member for member in listed}
    return list(members.values())


def _member_problems(
    members: Sequence[EtcdMember], control_planes: Sequence[Addressable], workers: Sequence[Addressable], roster: Roster
) -> Iterator[str]:
    for member in members:
        hosts = {urlsplit(url).hostname for url in member.peer_urls}
        for machine in filter(has_talos, (*control_planes, *workers)):
            try:
                if machine in workers and is_same_host(member.hostname, machine.name):
                    raise WrongMachineError(label(machine), ["it is an etcd member, not a worker"])
                if str(machine.address) in hosts:
                    require_own_member(machine, member, roster)
            except WrongMachineError as error:
                yield str(error)
