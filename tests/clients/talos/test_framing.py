"""Merging HTTP/2 frames and decoding gRPC messages, however the network fragments the bytes."""

import itertools

import pytest
from hyperframe.frame import DataFrame, Frame, PingFrame
from hypothesis import given
from hypothesis import strategies as st

from talos_stacks.clients.talos.channel import MAX_FRAME, DataDecoder, FrameMerger, FramingError
from talos_stacks.clients.talos.gen.common_pb2 import Data, Metadata


def parse(data):
    frames = []
    while data:
        frame, length = Frame.parse_frame_header(memoryview(data[:9]))
        frame.parse_body(memoryview(data[9 : 9 + length]))
        frames.append(frame)
        data = data[9 + length :]
    return frames


def meaning(frames):
    """Each byte of plain data with its stream, and every other frame as it is."""
    return [
        item
        for frame in frames
        for item in (
            [(frame.stream_id, byte) for byte in frame.data]
            if isinstance(frame, DataFrame) and not frame.flags
            else [frame.serialize()]
        )
    ]


def cut(data, positions):
    return [data[start:end] for start, end in itertools.pairwise([0, *sorted(positions), len(data) + 300])]


CUTS = st.lists(st.integers(0, 300), max_size=6)
CONTENTS = st.binary(max_size=20) | st.binary(min_size=3, max_size=3)
"""Neighbors often have the same length, because those are handled together."""
FRAMES = st.just(PingFrame()) | st.builds(
    DataFrame,
    st.sampled_from([1, 3]),
    CONTENTS,
    flags=st.sampled_from([(), (), ("END_STREAM",), ("PADDED",)]),
)


@given(st.lists(FRAMES, max_size=12), CUTS)
def test_merging_keeps_content_and_order(frames, positions):
    merger = FrameMerger()
    sent = b"".join(frame.serialize() for frame in frames)
    assert meaning(parse(b"".join(map(merger.feed, cut(sent, positions))))) == meaning(frames)


def test_small_frames_become_frames_of_the_maximum_size():
    merged = parse(FrameMerger().feed(DataFrame(1, bytes(1024)).serialize() * 1025))
    assert [len(frame.data) for frame in merged] == [MAX_FRAME, 1024]


def framed(messages):
    return b"".join(len(message).to_bytes(5) + message for message in messages)


MESSAGES = st.builds(Data, bytes=CONTENTS, metadata=st.sampled_from([None, None, Metadata(hostname="a")]))


@given(st.lists(MESSAGES, max_size=12), CUTS)
def test_decoding_returns_the_content_of_the_messages(messages, positions):
    decoder = DataDecoder()
    body = framed(message.SerializeToString() for message in messages)
    assert b"".join(map(decoder.feed, cut(body, positions))) == b"".join(message.bytes for message in messages)
    decoder.finish()


def test_metadata_after_the_content_is_not_taken_for_content():
    metadata = Data(metadata=Metadata(hostname="a")).SerializeToString()
    messages = [Data(bytes=content).SerializeToString() + metadata for content in (b"a", b"b")]
    assert DataDecoder().feed(framed(messages)) == b"ab"


@pytest.mark.parametrize(
    ("body", "error"),
    [(b"\1\0\0\0\1x", "compressed"), (b"\0\x7f\0\0\0", "too large"), (b"\0\0\0\0\2x", "ends inside a message")],
)
def test_unreadable_stream_is_rejected(body, error):
    decoder = DataDecoder()
    with pytest.raises(FramingError, match=error):
        decoder.feed(body)
        decoder.finish()
