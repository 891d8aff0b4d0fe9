"""The base class of the gateways that forward public ports to the nodes of a stack."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import ClassVar

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.tls import demands_certificate
from talos_stacks.core import tokens
from talos_stacks.core.concurrency import poll
from talos_stacks.core.ports import TALOS_API_PORT, PortForward
from talos_stacks.state import StateIndex
from talos_stacks.topology import Topology
from talos_stacks.topology.node import PortForwardMode
from talos_stacks.topology.port_forwards import GatewayPort

_PROBE_SECONDS = 5.0
_RETRY_SECONDS = 0.5
_APPLY_SECONDS = 15.0

StateSource = Callable[[], StateIndex]
"""Reads the stack's state again, which an update changes while the ports are open. Raises PortForwardError."""


class PortForwardError(Exception):
    """The ports cannot be opened, or may still be open. The message includes the fix."""

    def __init__(self, message: str, *, is_permanent: bool = False) -> None:
        """An error ``is_permanent`` if another call would fail too, as after a rejected login."""
        super().__init__(message)
        self.is_permanent = is_permanent


class Gateway(ABC):
    """The gateway of one stack. Call its asynchronous instance methods inside ``translate_errors``."""

    secret_name: ClassVar[str]
    """The key of the platform's credential in the stack config."""
    audience: ClassVar[str]
    """Who can reach an open port, for a warning."""
    closed_message: ClassVar[str]
    """Says that the leftover ports of ``{stack}`` were closed."""

    def __init__(self, topology: Topology, secret: str, state: StateIndex, read_state: StateSource) -> None:
        """``state`` has the server that may be trusted with the credential ``secret``. Raises UntrustedError."""
        self._secret = secret
        self._state_source = read_state
        self.unchecked: list[PortForward] = []
        """The forwards that the last ``close`` has left open without knowing what answers behind them."""
        self._address = str(topology.platform.gateway_addresses[0])
        self.resetting: set[str] = set()
        """The addresses of the nodes that may be rebooting into maintenance mode, where no probe finds them yet."""
        self._joining: set[str] = set()
        self._is_destroying = False

    @classmethod
    @abstractmethod
    def has_unmanaged_forwards(cls, topology: Topology, modes: Collection[PortForwardMode]) -> bool:
        """Return whether a command that acts in these ``modes`` must open or close the stack's forwards."""

    @classmethod
    @abstractmethod
    async def open_since(cls, topology: Topology, secret: str, state: StateIndex) -> dict[PortForward, str]:
        """Return when each forward was created, or "" if unknown. Raises PortForwardError."""

    @staticmethod
    @abstractmethod
    def is_exposing(forward: PortForward) -> bool:
        """Return whether a forward to a node counts as an open port."""

    @abstractmethod
    async def forwards(self) -> set[PortForward]:
        """Return the existing forwards, including those of other stacks."""

    @abstractmethod
    async def add(self, forward: PortForward) -> bool:
        """Create one forward. Return False if its port is taken, or if the gateway or its target does not exist."""

    @abstractmethod
    async def remove(self, forwards: Collection[PortForward]) -> None:
        """Delete these forwards, whatever ``talosApi.open`` says."""

    @abstractmethod
    def translate_errors(self) -> AbstractContextManager[None]:
        """Raise the platform's errors in the block as PortForwardError."""

    @abstractmethod
    async def open(self, forwards: Collection[PortForward]) -> str:
        """Create the missing forwards. Return why one was rejected, or an empty string."""

    @abstractmethod
    async def close(self, forwards: Collection[PortForward]) -> int:
        """Delete those of the forwards that must not outlast an update, and return how many existed."""

    async def keep_existing(self) -> None:  # noqa: B027 - by default, no forward is meant to stay open
        """Let ``close`` leave the forwards that exist now and are meant to stay open. A lost state knows no node."""

    async def expect_stale_state(self, topology: Topology, *, is_update: bool) -> None:
        """Prepare to close the forwards while Pulumi still runs. A backend need not show its steps in the state yet.

        After an update, a new node counts as configured if it demands a certificate. After a destroy, no node does.
        """
        self._is_destroying = not is_update
        if is_update and topology.platform.port_forward_mode is True:
            self._joining = {str(node.address) for node in topology.nodes} - await self._read_configured()

    async def wait_for_answers(self, forwards: Collection[PortForward]) -> None:
        """Wait a few seconds at most until Talos answers behind each forward. A node may be down."""

        async def wait(forward: PortForward) -> None:
            probe = partial(self._is_in_maintenance, forward)
            await poll(probe, until=lambda answer: answer is not None, interval=_RETRY_SECONDS)

        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*map(wait, forwards)), _APPLY_SECONDS)

    async def _read_configured(self) -> set[str]:
        return configured_addresses(await self._read_state())

    async def _read_state(self) -> StateIndex:
        return await asyncio.to_thread(self._state_source)

    async def _unprotected(self, forwards: Collection[PortForward]) -> list[PortForward]:
        """Return the forwards that may lead to a machine that asks for no client certificate.

        The forward to a configured node that does not answer is not among them, because its repair needs the forward.
        """
        configured = set() if self._is_destroying else await self._read_configured()
        if not configured and not self._joining:
            return list(forwards)
        talos = [forward for forward in forwards if forward.private == TALOS_API_PORT]
        # The state does not know of a reset until the next refresh.
        answers = await asyncio.gather(*map(self._is_in_maintenance, talos))
        protected = {forward.address for forward, answer in zip(talos, answers, strict=True) if answer is False}
        configured |= self._joining & protected
        if not configured:
            return list(forwards)
        unprotected, self.unchecked = [], []
        for forward, is_in_maintenance in zip(talos, answers, strict=True):
            if is_in_maintenance or forward.address not in configured - self.resetting:
                unprotected.append(forward)
            elif is_in_maintenance is None:
                self.unchecked.append(forward)
        return unprotected

    async def _is_in_maintenance(self, forward: PortForward) -> bool | None:
        """Return whether the machine accepts a call without a client certificate, or None if it does not answer."""
        try:
            async with Client(self._address, None, port=forward.public, timeout=_PROBE_SECONDS) as client:
                await client.version()
        except TalosError:
            # A configured node may reject the call by closing the connection, which looks like no connection.
            return False if await demands_certificate(self._address, forward.public) else None
        return True


def configured_addresses(state: StateIndex) -> set[str]:
    return {apply.input("node") for apply in state.existing(tokens.CONFIGURATION_APPLY).values()}


def as_forwards(ports: Iterable[GatewayPort]) -> frozenset[PortForward]:
    return frozenset(PortForward(port.public_port, str(port.address), port.port) for port in ports)
