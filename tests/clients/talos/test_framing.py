"""Merging HTTP/2 frames and splitting gRPC messages, however the network fragments the bytes."""

import itertools

import pytest
from hyperframe.frame import DataFrame, Frame, PingFrame
from hypothesis import given
from hypothesis import strategies as st

from talos_stacks.clients.talos.channel import MAX_FRAME, FrameMerger, FramingError, MessageSplitter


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
FRAMES = st.just(PingFrame()) | st.builds(
    DataFrame,
    st.sampled_from([1, 3]),
    st.binary(max_size=20),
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


@given(st.lists(st.binary(max_size=20), max_size=12), CUTS)
def test_splitting_returns_the_messages(messages, positions):
    splitter = MessageSplitter()
    body = b"".join(len(message).to_bytes(5) + message for message in messages)
    assert [message for part in cut(body, positions) for message in splitter.feed(part)] == messages
    splitter.finish()


@pytest.mark.parametrize(
    ("body", "error"),
    [(b"\1\0\0\0\1x", "compressed"), (b"\0\x7f\0\0\0", "too large"), (b"\0\0\0\0\2x", "ends inside a message")],
)
def test_unreadable_stream_is_rejected(body, error):
    splitter = MessageSplitter()
    with pytest.raises(FramingError, match=error):
        splitter.feed(body)
        splitter.finish()
