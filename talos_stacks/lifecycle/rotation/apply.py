"""Giving machines changed configurations while the CA that they accept clients of may be any that the cluster had."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import AsyncExitStack
from datetime import timedelta
from functools import cached_property
from typing import TypeAlias

from talos_stacks.clients.talos import ApplyMode, Client, Code, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet, in_maintenance
from talos_stacks.clients.talos.errors import CUT_OFF
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.rotation.generate import Pairs
from talos_stacks.machinery.identity import identity
from talos_stacks.machinery.secrets import KeyPair

LIFETIME = timedelta(hours=24)
"""Of the client certificates that are made for a rotation alone."""
_SILENCE = 30.0
"""Seconds after which a machine that leaves the cluster is not waited for."""
Change: TypeAlias = Callable[[str], str]
"""Returns a configuration as it shall be, the same text where it is; raises Refused."""


class Reconfiguring:
    """Owns connections with a client certificate of every CA that a machine may accept."""

    def __init__(self, authorities: Pairs, leaving: Collection[str], patience: Patience) -> None:
        """Connect to nothing yet; ``leaving`` are the names of machines that leave the cluster."""
        self._authorities = authorities
        self._leaving = leaving
        self._patience = patience
        self._fleets: list[Fleet] = []
        self._left_out: set[str] = set()

    async def connect(self, stack: AsyncExitStack) -> None:
        """Open nothing yet: each machine is connected to when it is asked."""
        everyone = "\n".join(pair.crt for pair in self._authorities)
        for pair in reversed(self._authorities):
            fleet = self._patience.fleet(credentials(pair, everyone))
            self._fleets.append(await stack.enter_async_context(fleet))

    @property
    def newest(self) -> Fleet:
        """The machines, asked with the newest CA's client: for when all accept it."""
        return self._fleets[0]

    @cached_property
    def newest_credentials(self) -> Credentials:
        """An os:admin that the newest CA signs, and that trusts this CA alone."""
        return credentials(self._authorities[-1], self._authorities[-1].crt)

    async def leave_out_absent(self, machines: Sequence[Machine]) -> None:
        """Find the machines that ``running`` leaves out, without changing any."""
        for machine in self.running(machines):
            await self.give(machine, lambda text: text, "")

    def running(self, machines: Sequence[Machine]) -> list[Machine]:
        """Return those that were not left out: they wait for their first configuration, or leave and are silent."""
        return [machine for machine in machines if machine.name not in self._left_out]

    async def give(self, machine: Machine, change: Change, said: str) -> bool:
        """Change the configuration of a machine until that is read back; return whether there was anything to do.

        ``said`` is reported then. Raises NotReady, TalosError and Refused.
        """
        clock, changes = asyncio.get_running_loop().time, False
        began = clock()

        async def look() -> Unmet | None:
            nonlocal changes
            try:
                if not await self._apply(machine, change):
                    return None
                changes = True
                if not await self._apply(machine, change):
                    return None
            except TalosError as error:
                if self._is_gone(machine, error, clock() - began) or await in_maintenance(self.newest, machine):
                    self._left_out.add(machine.name)
                    return None
                if error.code not in {*CUT_OFF, Code.UNAUTHENTICATED, Code.FAILED_PRECONDITION}:
                    raise
                return Unmet(error.message, error.cure, "it to take its configuration")
            except Refused as error:
                raise Refused(f"{label(machine)}: {error}") from None
            return Unmet("it was told, and not yet asked again", "", "it to take its configuration")

        await until_met(machine, look, self._patience)
        if changes:
            self._patience.report(f"{label(machine)}: {said}")
        return changes

    async def _apply(self, machine: Machine, change: Change) -> bool:
        """Give a machine what it shall have; return whether it did not have it."""
        client = await self._client(machine)
        found = await client.machine_configurations()
        text = found["v1alpha1"]
        wanted = change(text)
        if wanted == text:
            return False
        if found.get("persistent", text) != text:
            raise Refused("it keeps another configuration for its next boot; reboot it, then go on")
        await client.apply(wanted, mode=ApplyMode.NO_REBOOT)
        return True

    def _is_gone(self, machine: Machine, error: TalosError, silent: float) -> bool:
        longest = min(_SILENCE, self._patience.timeout / 4)
        if machine.name not in self._leaving or error.code not in CUT_OFF or silent < longest:
            return False
        self._patience.report(
            f"{label(machine)}: has not answered for {silent:.0f} s, and leaves the cluster: it is left out"
        )
        return True

    async def _client(self, machine: Machine) -> Client:
        """Return a client with whichever certificate the machine takes; raises TalosError where it takes none."""
        problem: TalosError | None = None
        for fleet in self._fleets:
            client = await fleet.client(machine)
            try:
                await client.version()
                return client
            except TalosError as error:
                problem = error
        assert problem  # noqa: S101 - there is at least one CA
        raise problem


def credentials(authority: KeyPair, trusted: str) -> Credentials:
    """Return an os:admin that a CA signs for a rotation; ``trusted`` are the CAs of the machines, as PEM."""
    client = identity(authority, "os:admin", LIFETIME).pair
    return Credentials(trusted.encode(), client.crt.encode(), client.key.encode())
