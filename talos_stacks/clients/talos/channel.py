"""Extensions of grpclib: a channel that tracks its TCP connections, and bulk reads from a stream.

Talos streams a snapshot as one 1 KiB message per HTTP/2 frame. h2 and grpclib spend tens of microseconds on each frame
and each message, so ``FrameMerger`` and ``DataDecoder`` handle them in bulk.

grpclib has no public hooks for either, so this module uses its private attributes.
"""

import asyncio
import ssl
import struct
from itertools import groupby
from operator import itemgetter
from typing import Any, override

from grpclib import client
from grpclib.config import Configuration
from grpclib.const import Status
from grpclib.encoding.base import StatusDetailsCodecBase
from grpclib.exceptions import ProtocolError, StreamTerminatedError
from grpclib.protocol import H2Protocol
from h2.exceptions import H2Error

from talos_stacks.clients.talos.gen.common_pb2 import Data

MAX_FRAME = 1024 * 1024
"""The largest payload of a merged frame, in bytes."""
_FRAME_HEADER = struct.Struct(">IBI")  # length and type, flags, stream ID
_MESSAGE_HEADER = struct.Struct(">BI")  # compressed, length
_MAX_MESSAGE = 32 * 1024 * 1024  # Talos's own limit


class FramingError(ValueError):
    """A gRPC stream that cannot be split into messages."""


def data_frames(stream_id: int, payload: bytes) -> bytes:
    parts = (payload[start : start + MAX_FRAME] for start in range(0, len(payload), MAX_FRAME))
    return b"".join(_FRAME_HEADER.pack(len(part) << 8, 0, stream_id) + part for part in parts)


def _alike(data: bytes, start: int, body: int, end: int) -> tuple[list[bytes], int]:
    """Return the body of a record and of those that follow it with the same header, and where the last one ends.

    The loop over the records runs in C.
    """
    stride = end - start
    whole = memoryview(data)[start : len(data) - (len(data) - start) % stride]
    _, records = next(groupby(struct.iter_unpack(f"{body - start}s{end - body}s", whole), itemgetter(0)))
    bodies = list(map(itemgetter(1), records))
    return bodies, start + stride * len(bodies)


class FrameMerger:
    """Merge consecutive DATA frames of one stream. Order, content and flow control accounting stay the same."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> bytes:
        """Return the frames that are complete now, and keep an incomplete one for the next call."""
        data = self._rest + data
        frames: list[bytes] = []
        run: list[bytes] = []
        run_stream = start = 0
        while (body := start + _FRAME_HEADER.size) <= len(data):
            length_and_type, flags, stream_id = _FRAME_HEADER.unpack_from(data, start)
            end = body + (length_and_type >> 8)
            if end > len(data):
                break
            plain_data = not (length_and_type & 0xFF or flags)  # neither padded nor the end of its stream
            if run and not (plain_data and stream_id == run_stream):
                frames.append(data_frames(run_stream, b"".join(run)))
                run.clear()
            if plain_data:
                run_stream = stream_id
                payloads, end = _alike(data, start, body, end)
                run += payloads
            else:
                frames.append(data[start:end])
            start = end
        if run:
            frames.append(data_frames(run_stream, b"".join(run)))
        self._rest = data[start:]
        return b"".join(frames)


class DataDecoder:
    """Extract a file from the body of a gRPC stream of ``Data`` messages."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> bytes:
        """Return the content of the complete messages, and keep an incomplete one. Raises FramingError, DecodeError."""
        data = self._rest + data
        contents: list[bytes] = []
        start = 0
        while (body := start + _MESSAGE_HEADER.size) <= len(data):
            compressed, length = _MESSAGE_HEADER.unpack_from(data, start)
            if compressed or length > _MAX_MESSAGE:
                raise FramingError(f"a message of {length} bytes is {'compressed' if compressed else 'too large'}")
            if (end := body + length) > len(data):
                break
            message = data[body:end]
            content = Data.FromString(message).bytes
            if message == Data(bytes=content).SerializeToString():  # only a tag and a length precede the content
                alike, start = _alike(data, start, end - len(content), end)
                contents += alike
            else:
                contents.append(content)
                start = end
        self._rest = data[start:]
        return b"".join(contents)

    def finish(self) -> None:
        """Raise FramingError if the stream has ended inside a message."""
        if self._rest:
            raise FramingError("the stream ends inside a message")


TRANSPORT_ERRORS = (OSError, StreamTerminatedError, ProtocolError, H2Error)
"""What a call raises if its connection fails."""
BATCH = 256 * 1024
"""Bytes that one bulk read collects, unless the stream ends first."""
_TLS_BUFFER = 32 * 1024
"""By default asyncio allocates 256 KiB for each connection and again for each read. A TLS record has at most 16 KiB."""


class NoDetails(StatusDetailsCodecBase):
    """Ignore status details, which Talos does not use. grpclib's codec and Pulumi both define google.rpc.Status."""

    @override
    def encode(self, status: Status, message: str | None, details: object) -> bytes:
        return b""

    @override
    def decode(self, status: Status, message: str | None, data: bytes) -> None:
        """Discard the details."""


class Channel(client.Channel):
    """A channel that counts the TCP connections that the machine has accepted, and merges small incoming frames."""

    accepted = 0

    @staticmethod
    def to(host: str, port: int, context: ssl.SSLContext, *, server_name: str | None = None) -> Channel:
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

    @override
    async def _create_connection(self) -> H2Protocol:
        try:
            return await super()._create_connection()
        except OSError as error:
            # The traceback of a failed handshake holds its TLS buffer in a cycle, and a wait has thousands of those.
            error.__traceback__ = None
            raise

    @override
    def _protocol_factory(self) -> H2Protocol:
        # asyncio calls this after the TCP handshake and before the TLS handshake.
        self.accepted += 1
        return _MergingProtocol(client.Handler(), self._config, self._h2_config)


class _MergingProtocol(H2Protocol):
    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Let h2 accept merged frames. The peer is not told, and keeps sending frames of the default size."""
        super().connection_made(transport)
        self.connection._connection.max_inbound_frame_size = MAX_FRAME
        self._merger = FrameMerger()
        if tls := getattr(transport, "_ssl_protocol", None):  # Another event loop has no such attribute.
            tls.max_size = _TLS_BUFFER
            tls._ssl_buffer = bytearray(_TLS_BUFFER)
            tls._ssl_buffer_view = memoryview(tls._ssl_buffer)

    @override
    def data_received(self, data: bytes) -> None:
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
