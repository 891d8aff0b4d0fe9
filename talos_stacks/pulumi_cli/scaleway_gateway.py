"""The port forwards of a Scaleway stack. An open one exposes its node to the Internet."""

import contextlib
from collections.abc import AsyncIterator, Collection, Iterator
from http import HTTPStatus
from typing import Self, cast

from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.clients.scaleway import gateway as api
from talos_stacks.clients.scaleway.gateway import PortForward
from talos_stacks.platform_clients import ScalewayLogin, platform_client
from talos_stacks.pulumi_cli.gateway import Gateway, PortForwardError
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_state import StateIndex
from talos_stacks.topology import ScalewaySettings, Topology
from talos_stacks.topology.node import PortForwardMode


class ScalewayGateway(Gateway):
    """Opens and closes the PAT rules of a Public Gateway. Methods raise ScalewayError."""

    secret_name = "scalewaySecretKey"  # noqa: S105 - the name of a config key
    audience = "THE WHOLE INTERNET"
    closed_message = "the nodes of {stack} were still open to the Internet; closed their ports"

    def __init__(self, topology: Topology, key: str) -> None:
        super().__init__()
        self._settings = cast(ScalewaySettings, topology.platform)
        self._key = key

    @classmethod
    def has_unmanaged_forwards(cls, topology: Topology, modes: Collection[PortForwardMode]) -> bool:
        """Return whether ``talosApi.open`` is one of the modes. With ``true``, the forwards are Pulumi's resources."""
        return topology.platform.port_forward_mode in modes

    @classmethod
    def of(cls, stack: PulumiStack, topology: Topology, secret: str, state: StateIndex) -> Self:
        """Return the gateway, which needs nothing from the state."""
        return cls(topology, secret)

    @classmethod
    async def open_since(cls, topology: Topology, secret: str, state: StateIndex) -> dict[str, str]:
        """Return when a PAT rule to each address was created. Raises PortForwardError."""
        gateway = cls(topology, secret)
        with gateway.translate_errors():
            async with gateway._connect() as client:
                rules = await client.ports()
        return {port.address: rule.since for port, rule in rules.items()}

    @contextlib.contextmanager
    def translate_errors(self) -> Iterator[None]:
        """Raise a ScalewayError of the block as PortForwardError."""
        try:
            yield
        except ScalewayError as error:
            message = f"gateway {self._settings.gateway.address}: {error}"
            raise PortForwardError(message, is_permanent=error.status == HTTPStatus.UNAUTHORIZED) from None

    async def open(self, forwards: Collection[PortForward]) -> str:
        """Create the missing PAT rules. Return why one was rejected, or an empty string."""
        async with self._connect() as client:
            return await client.open(forwards)

    async def close(self, forwards: Collection[PortForward]) -> int:
        """Delete the PAT rules, and return how many existed."""
        async with self._connect() as client:
            return await client.close(forwards)

    @contextlib.asynccontextmanager
    async def _connect(self) -> AsyncIterator[api.Gateway]:
        async with platform_client(ScalewayLogin(self._key)) as client:
            yield api.Gateway(client, self._settings.zone, str(self._settings.gateway.address))
