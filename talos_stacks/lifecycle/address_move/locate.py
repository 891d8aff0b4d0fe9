"""Find a moving node at its old or its new address, and tell it apart from another machine at the new one."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NoReturn

from talos_stacks.clients.talos import Code, Credentials, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.spec import FAILED_MANUAL, MANUAL, Move
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.config_trial import ON_TRIAL, is_on_trial
from talos_stacks.lifecycle.node.reboot import GOING_DOWN
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machineconfig.network_changes import has_static_address
from talos_stacks.machinery import Configuration, parse_configuration


@dataclass(frozen=True)
class Location:
    """A machine that has answered with this cluster's certificate."""

    machine: NodeRef
    boot: str
    version: str
    is_going_down: bool
    configs: Mapping[str, str] = field(repr=False)

    @property
    def active(self) -> Configuration:
        """The config in effect."""
        return parse_configuration(self.configs["v1alpha1"], self.version)

    @property
    def stored(self) -> Configuration:
        """The config for the next boot."""
        return parse_configuration(self.configs.get("persistent", self.configs["v1alpha1"]), self.version)


async def locate(move: Move, hostname: str, credentials: Credentials, wait_options: WaitOptions) -> Location:
    """Return where the node is, once it is neither rebooting nor about to revert. Its new address takes precedence.

    ``hostname`` is that of its desired config. Raises NotReady, and OperationError if another machine has the address.
    """

    async def probe() -> Location | Unmet:
        async with wait_options.client_pool(credentials) as client_pool:
            old, new = await asyncio.gather(
                query_location(client_pool, move.old), query_location(client_pool, move.new)
            )
            await _check_identity(client_pool, move, hostname, old, new)
        found = new if isinstance(new, Location) else old
        if not isinstance(found, Location):
            hint = f"repair the node, or restore {move.old_address} in the stack file ({FAILED_MANUAL})"
            return Unmet(found.message, hint, f"the node to answer at {move.old_address} or {move.new.address}")
        if found.is_going_down:
            return GOING_DOWN
        # Staging the new config has stopped the timer, but the tried one stays active until the reboot.
        if is_on_trial(found.configs) and not has_static_address(found.stored, move.new.address):
            return ON_TRIAL
        return found

    return await poll_until(move.old, probe, wait_options)


async def require_vacant(move: Move, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Raise OperationError if a Talos API answers at the new address of a machine that is off."""
    async with wait_options.client_pool(credentials) as client_pool:
        new = await query_location(client_pool, move.new)
    if isinstance(new, Location) or new.code is Code.UNAUTHENTICATED:
        _reject(move, f"it answers while {move.node.name} is powered off")


async def query_location(client_pool: ClientPool, machine: NodeRef) -> Location | TalosError:
    """Return what answers at an address with this cluster's certificate, or the error."""
    try:
        client = await client_pool.client(machine)
        boot, version, status = await client.boot_id(), await client.version(), await client.machine_status()
        return Location(machine, boot, version.tag, status.stage.is_going_down, await client.machine_configurations())
    except TalosError as error:
        return error


async def _check_identity(
    client_pool: ClientPool, move: Move, hostname: str, old: Location | TalosError, new: Location | TalosError
) -> None:
    """A VM answers at both addresses until its cloud-init drive changes, but with one boot ID."""
    if isinstance(new, Location):
        if new.active.hostname not in (hostname, move.node.name):
            _reject(move, f"it is {new.active.hostname or 'another node'} of this cluster")
        if isinstance(old, Location) and old.boot != new.boot and not old.is_going_down:
            _reject(move, f"{move.node.name} still runs at {move.old_address}")
    elif new.code is Code.UNAUTHENTICATED:
        if await in_maintenance(client_pool, move.new):
            _reject(move, "it is in maintenance mode")
        if isinstance(old, Location) and not is_on_trial(old.configs):  # in a trial, the node's certificate may lag
            _reject(move, "it has no certificate of this cluster")


def _reject(move: Move, evidence: str) -> NoReturn:
    raise OperationError(
        f"{move.node.name}: cannot move to {move.new.address}, which belongs to another machine: {evidence}; choose a"
        f" free address. To use that machine, restore {move.old_address} and add the machine as a new node ({MANUAL})"
    )
