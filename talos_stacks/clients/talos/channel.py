"""Extensions of grpclib: a channel that tracks its TCP connections, and bulk reads from a stream.

grpclib has no public hooks for either, so this module uses its private attributes.
"""

import asyncio
import ssl
from typing import Any

from grpclib import client
from grpclib.config import Configuration
from grpclib.const import Status
from grpclib.encoding.base import StatusDetailsCodecBase
from grpclib.exceptions import ProtocolError, StreamTerminatedError
from grpclib.protocol import H2Protocol
from h2.exceptions import H2Error

from talos_stacks.clients.talos.framing import MAX_FRAME, FrameMerger

TRANSPORT_ERRORS = (OSError, StreamTerminatedError, ProtocolError, H2Error)
"""What a call raises if its connection fails."""
BATCH = 256 * 1024
"""Bytes that one bulk read collects, unless the stream ends first."""
_TLS_BUFFER = 32 * 1024
"""By default asyncio allocates 256 KiB for each connection and again for each read. A TLS record has at most 16 KiB."""


class NoDetails(StatusDetailsCodecBase):
    """Ignore status details, which Talos does not use. grpclib's codec and Pulumi both define google.rpc.Status."""

    def encode(self, status: Status, message: str | None, details: object) -> bytes:
        """Send no details."""
        return b""

    def decode(self, status: Status, message: str | None, data: bytes) -> None:
        """Discard the details."""


class Channel(client.Channel):
    """A channel that counts the TCP connections that the machine has accepted, and merges small incoming frames."""

    accepted = 0

    @staticmethod
    def to(host: str, port: int, context: ssl.SSLContext, *, server_name: str | None = None) -> "Channel":
        """Return a channel that verifies its server as ``server_name``, or else as ``host``."""
        config = Configuration(ssl_target_name_override=server_name)
        return Channel(host, port, ssl=context, status_details_codec=NoDetails(), config=config)

    def detach(self) -> H2Protocol:
        """Give up the open connection, for another channel to use."""
        protocol: H2Protocol = vars(self).pop("_protocol")
        return protocol

    @property
    def is_connected(self) -> bool:
        """Return whether a connection is open and its TLS handshake is complete."""
        return self._connected

    async def _create_connection(self) -> H2Protocol:
        try:
            return await super()._create_connection()
        except OSError as error:
            # The traceback of a failed handshake holds its TLS buffer in a cycle, and a wait has thousands of those.
            error.__traceback__ = None
            raise

    def _protocol_factory(self) -> H2Protocol:
        # asyncio calls this after the TCP handshake and before the TLS handshake.
        self.accepted += 1
        return _MergingProtocol(client.Handler(), self._config, self._h2_config)


class _MergingProtocol(H2Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Let h2 accept merged frames. The peer is not told, and keeps sending frames of the default size."""
        super().connection_made(transport)
        self.connection._connection.max_inbound_frame_size = MAX_FRAME
        self._merger = FrameMerger()
        if tls := getattr(transport, "_ssl_protocol", None):  # Another event loop has no such attribute.
            tls.max_size = _TLS_BUFFER
            tls._ssl_buffer = bytearray(_TLS_BUFFER)
            tls._ssl_buffer_view = memoryview(tls._ssl_buffer)

    def data_received(self, data: bytes) -> None:
        """Pass the complete frames on to h2."""
        super().data_received(self._merger.feed(data))


class BodyReader:
    """Read the body of a response without decoding it. Data is acknowledged as it is read, which bounds the backlog."""

    def __init__(self, stream: client.Stream[Any, Any]) -> None:
        """The response headers of ``stream`` must have arrived."""
        self._stream = stream
        self._consumed = 0
        transport: Any = stream._stream._transport
        transport._ssl_protocol.max_size = BATCH  # The reads of all other connections stay small.

    async def read(self) -> bytes:
        """Return the next ``BATCH`` bytes, fewer at the end of the stream, and none after it."""
        raw, parts, end = self._stream._stream, [], self._consumed + BATCH
        with self._stream._wrapper:
            while self._consumed < end:
                # grpclib fails if the stream ends before the requested size, so request only what has arrived.
                part = await raw.recv_data(max(1, min(raw.data_received, end) - self._consumed))
                if not part:
                    break
                self._consumed += len(part)
                parts.append(part)
        return b"".join(parts)
