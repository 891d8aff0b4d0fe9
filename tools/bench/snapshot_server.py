"""A fast fake control plane node that streams a snapshot as Talos does, with one 1 KiB message per HTTP/2 frame.

The frames are encoded in advance and bypass h2, so that the client is the bottleneck of a download.
"""

import asyncio
import contextlib
import hashlib
import multiprocessing
import random
import struct
from collections.abc import Iterator
from functools import partial
from multiprocessing.connection import Connection
from typing import Any

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message
from grpclib.const import Cardinality, Handler
from grpclib.server import Server

from talos_stacks.clients.talos.channel import NoDetails, data_frames
from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.simulator.machine.pki import CertificateAuthority, server_context

_MESSAGE = 1024  # bytes of the snapshot
_BURST = 32  # messages in one write: the 32 KiB buffer of Go's gRPC server
_PAGE = 4096
_SERVICE = "/machine.MachineService"


@contextlib.contextmanager
def serving(address: str, authority: CertificateAuthority, size: int) -> Iterator[None]:
    """Serve a snapshot of about ``size`` bytes from a subprocess. Raises OSError if the port is in use."""
    context = multiprocessing.get_context("spawn")
    parent_end, child_end = context.Pipe()
    process = context.Process(target=_run, args=(address, authority, size, child_end), daemon=True)
    process.start()
    child_end.close()
    try:
        if error := parent_end.recv():
            raise error
        yield
    finally:
        process.kill()
        process.join()


def _run(address: str, authority: CertificateAuthority, size: int, parent: Connection) -> None:
    async def serve() -> None:
        context = server_context(authority.issue("bench", [SERVER_AUTH], hosts=[address]), authority.crt, h2=True)
        try:
            await Server([_ControlPlane(size)], status_details_codec=NoDetails()).start(
                address, TALOS_API_PORT, ssl=context
            )
        except OSError as error:
            parent.send(error)
            return
        parent.send(None)
        await asyncio.to_thread(parent.poll, None)  # returns when the parent exits

    asyncio.run(serve())


def _empty_database() -> bytes:
    """Return a bbolt file that talosctl can open: two meta pages, an empty freelist, and etcd's bucket "meta"."""
    meta = struct.pack("<4I5Q", 0xED0CDAED, 2, _PAGE, 0, 3, 0, 2, 4, 0)
    checksum = 0xCBF29CE484222325  # FNV-1a
    for byte in meta:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    meta += struct.pack("<Q", checksum)
    empty_bucket = bytes(16) + struct.pack("<QH6x", 0, 0x02)
    root = struct.pack("<4I", 1, 16, len(b"meta"), len(empty_bucket)) + b"meta" + empty_bucket
    pages = ((0x04, 0, meta), (0x04, 0, meta), (0x10, 0, b""), (0x02, 1, root))  # type, number of entries, body
    return b"".join(
        (struct.pack("<QHH4x", number, kind, count) + body).ljust(_PAGE, b"\0")
        for number, (kind, count, body) in enumerate(pages)
    )


class _ControlPlane:
    """The Talos API of a node that leads a single-member etcd."""

    def __init__(self, size: int) -> None:
        database = _empty_database()
        database += random.randbytes(size // _PAGE * _PAGE - len(database))  # noqa: S311 - unused pages
        snapshot = database + hashlib.sha256(database).digest()
        parts = (snapshot[start : start + _MESSAGE] for start in range(0, len(snapshot), _MESSAGE))
        encoded = (Data(bytes=part).SerializeToString() for part in parts)
        self._messages = [len(message).to_bytes(5) + message for message in encoded]
        self._bursts: dict[int, list[tuple[int, bytes]]] = {}

    def __mapping__(self) -> dict[str, Handler]:
        member = machine_pb2.EtcdStatus(member_status=machine_pb2.EtcdMemberStatus(member_id=1, leader=1))
        members = machine_pb2.EtcdMembers(members=[machine_pb2.EtcdMember(id=1)])
        version = machine_pb2.Version(version=machine_pb2.VersionInfo(tag=str(DEFAULT_TALOS)))
        return {
            f"{_SERVICE}/Version": _constant(Empty, machine_pb2.VersionResponse(messages=[version])),
            f"{_SERVICE}/EtcdStatus": _constant(Empty, machine_pb2.EtcdStatusResponse(messages=[member])),
            f"{_SERVICE}/EtcdMemberList": _constant(
                machine_pb2.EtcdMemberListRequest, machine_pb2.EtcdMemberListResponse(messages=[members])
            ),
            f"{_SERVICE}/EtcdSnapshot": Handler(
                self._snapshot, Cardinality.UNARY_STREAM, machine_pb2.EtcdSnapshotRequest, Data
            ),
        }

    def _encoded(self, stream_id: int) -> list[tuple[int, bytes]]:
        """Return the writes for one stream, each with the bytes that it takes from the flow control window."""
        if stream_id not in self._bursts:
            groups = (self._messages[start : start + _BURST] for start in range(0, len(self._messages), _BURST))
            self._bursts[stream_id] = [
                (sum(map(len, group)), b"".join(data_frames(stream_id, message) for message in group))
                for group in groups
            ]
        return self._bursts[stream_id]

    async def _snapshot(self, stream: Any) -> None:
        await stream.recv_message()
        await stream.send_initial_metadata()
        raw, h2 = stream._stream, stream._stream._h2_connection
        for size, frames in self._encoded(raw.id):
            while h2.local_flow_control_window(raw.id) < size:
                raw.window_updated.clear()
                await raw.window_updated.wait()
            await raw.connection.write_ready.wait()
            h2.outbound_flow_control_window -= size
            h2.streams[raw.id].outbound_flow_control_window -= size
            raw._transport.write(frames)


def _constant(request: type[Message], response: Message) -> Handler:
    return Handler(partial(_respond, response), Cardinality.UNARY_UNARY, request, type(response))


async def _respond(response: Message, stream: Any) -> None:
    await stream.recv_message()
    await stream.send_message(response)
