"""One connection to one machine: deadlines, relaying, and what failed in words of this room."""

import asyncio
import ssl
from collections.abc import AsyncGenerator, AsyncIterable, Awaitable, Callable, Sequence
from typing import Protocol, TypeVar

from google.protobuf.message import DecodeError, Message
from grpclib.client import ServiceMethod, Stream
from grpclib.const import Status
from grpclib.encoding.base import StatusDetailsCodecBase
from grpclib.exceptions import GRPCError, ProtocolError, StreamTerminatedError
from h2.exceptions import H2Error

from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.channel import BodyReader, Channel
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.framing import FramingError, MessageSplitter
from talos_stacks.clients.talos.gen.common_pb2 import Data, Metadata

T = TypeVar("T")
Request = TypeVar("Request", bound=Message)
Answer = TypeVar("Answer", bound=Message)
_GRACE = 5.0
"""Seconds added to the deadline that Talos gets, so that the client's own deadline always passes first.

grpclib rounds a deadline above 10 s down to whole seconds. Talos resets the stream when its deadline passes.
"""

_SHUT = "see whether the way to it is open: platform.talosApi in the stack file"
_OFF = "check that the machine is powered on and has this address, and that no firewall drops the port"
_HANGS = "the machine accepts connections but does not answer: check its console, and reboot it if it hangs"
_STOPPED = "the machine stopped answering on an open connection: check that it is still powered on, and its console"
_ETCD_WAITS = "Talos holds this call while etcd is not running or has no quorum: see `talosctl service etcd`"
_CLOCKS = "compare the machine's clock with the one here"
_WRONG_NAME = "see that this is its address, or name the address in machine.certSANs"
_ANOTHER_CLUSTER = "it is in maintenance mode or belongs to another cluster: look at its console"
# By OpenSSL's numbers: not yet valid, expired, another name, another address.
_VERIFY_CURES = {9: _CLOCKS, 10: _CLOCKS, 62: _WRONG_NAME, 64: _WRONG_NAME}


class NoDetails(StatusDetailsCodecBase):
    """Talos says everything in the message. grpclib's own codec defines google.rpc.Status, as Pulumi's SDK does too."""

    def encode(self, status: Status, message: str | None, details: object) -> bytes:
        """Send none."""
        return b""

    def decode(self, status: Status, message: str | None, data: bytes) -> None:
        """Read none."""


class _Part(Protocol):
    """One machine's part of an answer."""

    @property
    def metadata(self) -> Metadata:
        """Return who answered."""


PartT = TypeVar("PartT", bound=_Part)


class Connection:
    """Makes calls over one channel, each in a task of its own and with a deadline in seconds."""

    def __init__(self, node: str, address: str, port: int, context: ssl.SSLContext, relay_to: str | None) -> None:
        """Open nothing yet: the channel connects with the first call, and again after it was lost."""
        host, number = ways.to(address, port)
        self._node = node
        self._where = ways.written(host, number)
        self._silent_cure = _SHUT if ways.known(address, port) else None
        self._metadata = {"node": relay_to} if relay_to else {}
        self._closed_cure = (
            "try again; when it always does, it does not take these credentials"
            if context.verify_mode is ssl.CERT_REQUIRED
            else "it is configured already: use the credentials of its cluster"
        )
        self.channel = Channel(host, number, ssl=context, status_details_codec=NoDetails())

    @property
    def certificate(self) -> bytes | None:
        """The certificate of the machine, as DER; None while nothing is connected."""
        protocol = self.channel._protocol
        tls = protocol.connection._transport.get_extra_info("ssl_object") if protocol else None
        return tls.getpeercert(binary_form=True) if tls else None

    def close(self) -> None:
        """End the connection; calls that are under way fail."""
        self.channel.close()

    async def call(self, method: ServiceMethod[Request, Answer], requests: Sequence[Request], timeout: float) -> Answer:
        """Make a call with one answer; raises TalosError."""

        async def exchange() -> Answer | None:
            async with method.open(timeout=timeout + _GRACE, metadata=self._metadata) as stream:
                await _send(stream, requests)
                return await stream.recv_message()

        return self._some(await self._guarded(exchange, timeout, method.name))

    async def upload(
        self, method: ServiceMethod[Request, Answer], requests: AsyncIterable[Request], timeout: float
    ) -> Answer:
        """Make a call with many requests; the deadline is for the whole of it. Raises TalosError."""

        async def exchange() -> Answer | None:
            async with method.open(timeout=timeout + _GRACE, metadata=self._metadata) as stream:
                async for request in requests:
                    await stream.send_message(request)
                await stream.end()
                return await stream.recv_message()

        return self._some(await self._guarded(exchange, timeout))

    async def stream(
        self, method: ServiceMethod[Request, Answer], request: Request, timeout: float
    ) -> AsyncGenerator[Answer]:
        """Make a call with many answers; the deadline is for each of them. Raises TalosError."""
        async with method.open(metadata=self._metadata) as stream:
            await self._guarded(lambda: _send(stream, [request]), timeout)
            while (answer := await self._guarded(stream.recv_message, timeout)) is not None:
                yield answer
            await self._guarded(stream.recv_trailing_metadata, timeout)

    async def download(
        self, method: ServiceMethod[Request, Data], request: Request, timeout: float
    ) -> AsyncGenerator[bytes]:
        """Stream a large file in batches of many messages; the deadline is for each batch. Raises TalosError."""
        async with method.open(metadata=self._metadata) as stream:

            async def start() -> None:
                await _send(stream, [request])
                await stream.recv_initial_metadata()

            await self._guarded(start, timeout, method.name)
            body, splitter = BodyReader(stream), MessageSplitter()
            try:
                while batch := await self._guarded(body.read, timeout):
                    yield b"".join([Data.FromString(message).bytes for message in splitter.feed(batch)])
                await self._guarded(stream.recv_trailing_metadata, timeout)
                splitter.finish()
            except (FramingError, DecodeError) as error:
                raise self.error(Code.INTERNAL, f"its answer cannot be read: {error}") from None

    def single(self, parts: Sequence[PartT]) -> PartT:
        """Return the part of the one machine that was asked; raises the TalosError a relaying machine put in it."""
        if not parts:
            raise self.error(Code.INTERNAL, "its answer is empty")
        metadata = parts[0].metadata
        if metadata.error:
            raise self.error(_code(metadata.status.code), metadata.error)
        return parts[0]

    def error(self, code: Code, message: str, *, cure: str | None = None) -> TalosError:
        """Return the error for this machine."""
        return TalosError(self._node, code, message, cure=cure)

    def _some(self, answer: Answer | None) -> Answer:
        if answer is None:
            raise self.error(Code.INTERNAL, "it ended the call without an answer")
        return answer

    async def _guarded(self, exchange: Callable[[], Awaitable[T]], timeout: float, method: str = "") -> T:
        accepted = self.channel.accepted
        # In a task of its own: grpclib wakes a waiting call by cancelling the task it runs in, and that would count
        # as a cancellation of the caller.
        task: asyncio.Task[T] = asyncio.create_task(_run(exchange))
        try:
            async with asyncio.timeout(timeout):
                return await task
        except TimeoutError:
            silence = self._timed_out(timeout, method, was_accepted=self.channel.accepted > accepted)
            self.close()  # a machine that was switched off leaves a connection that looks alive
            raise silence from None
        except (TalosError, GRPCError, OSError, StreamTerminatedError, ProtocolError, H2Error) as error:
            raise self._translate(error) from None

    def _timed_out(self, timeout: float, method: str, *, was_accepted: bool) -> TalosError:
        """Describe a timeout by how far the call got; ``was_accepted`` means that it opened a TCP connection."""
        connected, within = self.channel.is_connected, f"{self._where} within {timeout:g} s"
        if not (connected or was_accepted):
            return self.error(Code.DEADLINE_EXCEEDED, f"no connection to {within}", cure=self._silent_cure or _OFF)
        if connected and "/Etcd" in method:
            cure = _ETCD_WAITS if was_accepted else f"{_ETCD_WAITS}, and that the machine is still powered on"
            return self.error(Code.DEADLINE_EXCEEDED, f"no answer from etcd through {within}", cure=cure)
        cure = self._silent_cure or (_HANGS if was_accepted else _STOPPED)
        return self.error(Code.DEADLINE_EXCEEDED, f"no answer from {within}", cure=cure)

    def _translate(self, error: Exception) -> TalosError:
        match error:
            case TalosError():
                return error
            case GRPCError():
                return self.error(error.status, error.message or "it said no more")
            case ssl.SSLCertVerificationError():
                cure = _VERIFY_CURES.get(error.verify_code, _ANOTHER_CLUSTER)
                return self.error(
                    Code.UNAUTHENTICATED, f"its certificate is refused: {error.verify_message}", cure=cure
                )
            case ssl.SSLError():
                reason = (error.reason or "handshake failed").lower().replace("_", " ")
                return self.error(Code.UNAUTHENTICATED, f"TLS with {self._where} failed: {reason}")
            case OSError():
                reason = (error.strerror or str(error) or type(error).__name__).lower()
                refused = isinstance(error, ConnectionRefusedError)
                message = f"no connection to {self._where}: {reason}"
                return TalosError(self._node, Code.UNAVAILABLE, message, cure=self._silent_cure, refused=refused)
        message = f"{self._where} closed the connection during the call"
        return self.error(Code.UNAVAILABLE, message, cure=self._closed_cure)


async def _run(exchange: Callable[[], Awaitable[T]]) -> T:
    return await exchange()


async def _send(stream: Stream[Request, Answer], requests: Sequence[Request]) -> None:
    for request in requests[:-1]:
        await stream.send_message(request)
    await stream.send_message(requests[-1], end=True)


def _code(number: int) -> Code:
    known = {code.value: code for code in Code if code is not Code.OK}
    return known.get(number, Code.UNKNOWN)
