"""The port forwards of a Scaleway stack. An open one exposes its node to the Internet."""

import contextlib
from collections.abc import AsyncIterator, Collection, Iterator
from http import HTTPStatus
from typing import cast, override

from talos_stacks.clients import scaleway as api
from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core.ports import TALOS_API_PORT, PortForward
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.platforms.gateway import Gateway, PortForwardError, StateSource
from talos_stacks.state import StateIndex
from talos_stacks.topology import ScalewaySettings, Topology
from talos_stacks.topology.node import PortForwardMode


class ScalewayGateway(Gateway):
    """Opens and closes the PAT rules of a Public Gateway. Methods raise ScalewayError.

    With ``open: true``, Pulumi creates and deletes the rules, and this class only suspends and resumes them.
    """

    secret_name = "scalewaySecretKey"  # noqa: S105 - the name of a config key
    audience = "THE WHOLE INTERNET"
    closed_message = "the nodes of {stack} were still open to the Internet; closed their ports"

    def __init__(self, topology: Topology, secret: str, state: StateIndex, read_state: StateSource) -> None:
        super().__init__(topology, secret, state, read_state)
        self._settings = cast(ScalewaySettings, topology.platform)

    @classmethod
    @override
    def has_unmanaged_forwards(cls, topology: Topology, modes: Collection[PortForwardMode]) -> bool:
        """Return whether ``talosApi.open`` is one of the modes, or ``true``, with which any may lead to a new node."""
        return topology.platform.port_forward_mode in (*modes, True)

    @classmethod
    @override
    async def open_since(cls, topology: Topology, secret: str, state: StateIndex) -> dict[PortForward, str]:
        """Return when each PAT rule was created. Raises PortForwardError."""
        gateway = cls(topology, secret, state, lambda: state)
        with gateway.translate_errors():
            async with gateway._connect() as client:
                rules = await client.ports()
        return {port: rule.since for port, rule in rules.items()}

    @staticmethod
    @override
    def is_exposing(forward: PortForward) -> bool:
        """Return True unless the rule is suspended, because every other one admits the Internet."""
        return forward.private != api.DISCARD_PORT

    @override
    async def forwards(self) -> set[PortForward]:
        """Return the PAT rules."""
        async with self._connect() as client:
            return set(await client.ports())

    @override
    async def add(self, forward: PortForward) -> bool:
        """Create one PAT rule, and return whether Scaleway has accepted it."""
        async with self._connect() as client:
            return await client.add(forward)

    @override
    async def remove(self, forwards: Collection[PortForward]) -> None:
        """Delete these PAT rules."""
        async with self._connect() as client:
            await client.close(forwards)

    @contextlib.contextmanager
    @override
    def translate_errors(self) -> Iterator[None]:
        try:
            yield
        except ScalewayError as error:
            message = f"gateway {self._settings.gateway.address}: {error}"
            raise PortForwardError(message, is_permanent=error.status == HTTPStatus.UNAUTHORIZED) from None

    @override
    async def open(self, forwards: Collection[PortForward]) -> str:
        """Create the missing PAT rules. Return why one was rejected, or an empty string."""
        async with self._connect() as client:
            if self._settings.port_forward_mode is True:
                await client.resume(forwards)
                return ""
            return await client.open(forwards)

    @override
    async def close(self, forwards: Collection[PortForward]) -> int:
        """Close the forwards that must not outlast an update, and return how many were open."""
        async with self._connect() as client:
            if self._settings.port_forward_mode is not True:
                return await client.close(forwards)
            talos = [port for port in await client.ports() if port in forwards and port.private == TALOS_API_PORT]
            if not talos:  # After a destroy, the stack may be gone too.
                return 0
            return await client.suspend(await self._unprotected(talos))

    @contextlib.asynccontextmanager
    async def _connect(self) -> AsyncIterator[api.Gateway]:
        async with platform_client(ScalewayLogin(self._secret)) as client:
            yield api.Gateway(client, self._settings.zone, str(self._settings.gateway.address))
