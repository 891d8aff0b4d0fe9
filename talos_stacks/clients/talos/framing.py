"""HTTP/2 and gRPC framing for streams of many small messages.

Talos streams a snapshot as one 1 KiB message per HTTP/2 frame. h2 and grpclib spend tens of microseconds on each frame
and each message, so these classes handle them in bulk.
"""

import struct

MAX_FRAME = 1024 * 1024
"""The largest payload of a merged frame, in bytes."""
_FRAME_HEADER = struct.Struct(">IBI")  # length and type, flags, stream ID
_MESSAGE_HEADER = struct.Struct(">BI")  # compressed, length
_MAX_MESSAGE = 32 * 1024 * 1024  # Talos's own limit


class FramingError(ValueError):
    """A gRPC stream that cannot be split into messages."""


def data_frames(stream_id: int, payload: bytes) -> bytes:
    """Return the payload as HTTP/2 DATA frames of one stream."""
    parts = (payload[start : start + MAX_FRAME] for start in range(0, len(payload), MAX_FRAME))
    return b"".join(_FRAME_HEADER.pack(len(part) << 8, 0, stream_id) + part for part in parts)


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
        size, header_size, unpack = len(data), _FRAME_HEADER.size, _FRAME_HEADER.unpack_from
        while (body := start + header_size) <= size:
            length_and_type, flags, stream_id = unpack(data, start)
            end = body + (length_and_type >> 8)
            if end > size:
                break
            plain_data = not (length_and_type & 0xFF or flags)  # neither padded nor the end of its stream
            if run and not (plain_data and stream_id == run_stream):
                frames.append(data_frames(run_stream, b"".join(run)))
                run.clear()
            if plain_data:
                run_stream = stream_id
                run.append(data[body:end])
            else:
                frames.append(data[start:end])
            start = end
        frames.append(data_frames(run_stream, b"".join(run)))
        self._rest = data[start:]
        return b"".join(frames)


class MessageSplitter:
    """Split the body of a gRPC stream into serialized messages."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[bytes]:
        """Return the messages that are complete now, and keep an incomplete one. Raises FramingError."""
        data = self._rest + data
        messages = []
        start = 0
        size, header_size, unpack = len(data), _MESSAGE_HEADER.size, _MESSAGE_HEADER.unpack_from
        while (body := start + header_size) <= size:
            compressed, length = unpack(data, start)
            if compressed or length > _MAX_MESSAGE:
                raise FramingError(f"a message of {length} bytes is {'compressed' if compressed else 'too large'}")
            if body + length > size:
                break
            start = body + length
            messages.append(data[body:start])
        self._rest = data[start:]
        return messages

    def finish(self) -> None:
        """Raise FramingError if the stream has ended inside a message."""
        if self._rest:
            raise FramingError("the stream ends inside a message")
