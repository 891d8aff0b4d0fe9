"""A gRPC server over TLS whose connections can be aborted, as in a power loss."""

import asyncio
import contextlib
import ssl
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, cast
from weakref import WeakSet

from google.protobuf.empty_pb2 import Empty
from grpclib import GRPCError, Status
from grpclib.const import Cardinality, Handler
from grpclib.protocol import H2Protocol
from grpclib.server import Server, Stream

from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.core.ports import TALOS_API_PORT


class _Methods:
    """Wraps a method table in the interface that grpclib expects of a service."""

    def __init__(self, methods: Mapping[str, Handler]) -> None:
        self._methods = methods

    def __mapping__(self) -> Mapping[str, Handler]:
        return self._methods


class _MethodsWithFallback(dict[str, Handler]):
    """A method table with a fallback handler. Go's client cannot parse grpclib's own response to an unknown method."""

    def get(self, path: str, default: Handler | None = None) -> Handler:  # type: ignore[override]
        return super().get(path) or Handler(partial(_unimplemented, path), Cardinality.UNARY_STREAM, Empty, Empty)


async def _unimplemented(path: str, stream: Stream[Empty, Empty]) -> None:
    raise GRPCError(Status.UNIMPLEMENTED, f"method {path.rpartition('/')[2]} is not simulated")


class _Server(Server):
    """A grpclib server that tracks its connections, so that they can be aborted."""

    def __init__(self, methods: Mapping[str, Handler]) -> None:
        super().__init__([_Methods(methods)], status_details_codec=NoDetails())
        self._mapping = _MethodsWithFallback(self._mapping)
        self.protocols: WeakSet[H2Protocol] = WeakSet()

    def _protocol_factory(self) -> H2Protocol:
        protocol = super()._protocol_factory()
        self.protocols.add(protocol)
        return protocol


class Listener:
    """Listens on a machine's addresses, and owns the sockets and connections."""

    def __init__(self, addresses: Sequence[str], context: ssl.SSLContext, methods: Mapping[str, Handler]) -> None:
        self.addresses = addresses
        self.context = context
        self._methods = methods
        self._server: _Server | None = None

    async def open(self) -> None:
        """Start listening. Raises OSError if an address is not local or is in use."""
        server = _Server(self._methods)
        addresses: Any = self.addresses  # asyncio accepts several hosts, and grpclib passes them through
        starting = asyncio.ensure_future(server.start(addresses, TALOS_API_PORT, ssl=self.context))
        try:
            await asyncio.shield(starting)
        except asyncio.CancelledError:
            # Canceling the start itself could leave a port open with no handle to close it.
            with contextlib.suppress(OSError):
                await starting
                server.close()
            raise
        self._server = server

    def stop_accepting(self) -> None:
        """Accept no new connections, and keep serving the open ones."""
        if self._server and self._server._server:
            self._server._server.close()

    def close(self) -> None:
        """Stop listening and abort every connection."""
        server, self._server = self._server, None
        if server:
            server.close()
            for protocol in list(server.protocols):
                connection = getattr(protocol, "connection", None)
                if connection is not None:
                    # A closed connection that has not been garbage-collected yet has no transport.
                    if transport := getattr(connection, "_transport", None):
                        transport.abort()
                else:
                    protocol.connection_made = partial(_abort_after_handshake, protocol)  # type: ignore[method-assign]


def _abort_after_handshake(protocol: H2Protocol, transport: asyncio.BaseTransport) -> None:
    """Abort a connection that was still in its TLS handshake when the listener closed."""
    type(protocol).connection_made(protocol, transport)
    cast(asyncio.WriteTransport, transport).abort()
