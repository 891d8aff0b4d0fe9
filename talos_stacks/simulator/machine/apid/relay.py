"""Proxy calls to other nodes, as apid does for the ``node`` and ``nodes`` metadata."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from google.protobuf.message import Message
from grpclib import GRPCError, Status
from grpclib.client import Channel
from grpclib.const import Handler
from grpclib.exceptions import StreamTerminatedError
from multidict import MultiDict

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.simulator.machine.apid.roles import ROLE_METADATA
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.routing import can_reach
from talos_stacks.simulator.stackfile import parse_address

_PROXY_METADATA = ("node", "nodes", "proxyfrom", ROLE_METADATA)
_ONE_TO_MANY_SERVICES = ("machine.MachineService", "cluster.ClusterService", "storage.StorageService")
_BACKOFF_FACTOR, _MAX_BACKOFF = 1.6, 15.0  # the latter in simulated seconds
_TIMEOUT = 30.0  # real seconds for the target to respond to a unary call


def targets(method: str, metadata: MultiDict[Any]) -> tuple[str, ...] | None:
    """Return the targets of a call from ``node`` or ``nodes``, or None if the call is for this machine."""
    if "proxyfrom" in metadata:
        return None
    if nodes := [str(node) for node in metadata.getall("nodes", [])]:
        if method.split("/")[1] not in _ONE_TO_MANY_SERVICES:
            raise GRPCError(Status.INVALID_ARGUMENT, f"one-2-many proxying is not supported for method {method}")
        return tuple(nodes)
    single = [str(node) for node in metadata.getall("node", [])]
    if len(single) > 1:
        raise GRPCError(Status.INVALID_ARGUMENT, "node metadata must be single-valued")
    return tuple(single) or None


@dataclass(frozen=True)
class RelayedCall:
    """A call that this machine has received for other nodes, with the roles of its caller."""

    method: str
    handler: Handler
    requests: Sequence[Message]
    metadata: MultiDict[Any]
    roles: Iterable[str]


@dataclass(frozen=True)
class _Failure:
    reason: str
    time: float
    backoff: float


class Proxy:
    """Calls other nodes with this machine's client certificate, impersonating the caller's roles."""

    def __init__(self, context: ssl.SSLContext, session: BootContext) -> None:
        self._context = context
        self._session = session
        self._failures: dict[str, _Failure] = {}

    async def forward(self, target: str, call: RelayedCall) -> AsyncIterator[Message]:
        """Call ``target`` and yield its responses. Raises GRPCError with the target's status, or UNAVAILABLE."""
        if not target or (":" in target and not parse_address(target)):
            raise GRPCError(Status.INTERNAL, f"invalid target {target!r}")
        outgoing = MultiDict((key, value) for key, value in call.metadata.items() if key not in _PROXY_METADATA)
        outgoing.extend((ROLE_METADATA, role) for role in sorted(call.roles))
        outgoing.add("proxyfrom", self._session.address)
        channel = Channel(target, TALOS_API_PORT, ssl=self._context, status_details_codec=NoDetails())
        try:
            await self._connect(target, channel)
            _, cardinality, request_type, reply_type = call.handler
            timeout = None if cardinality.server_streaming else _TIMEOUT
            async with channel.request(
                call.method, cardinality, request_type, reply_type, timeout=timeout, metadata=outgoing
            ) as stream:
                for request in call.requests[:-1]:
                    await stream.send_message(request)
                await stream.send_message(call.requests[-1], end=True)
                async for response in stream:
                    yield response
        except (OSError, StreamTerminatedError, TimeoutError) as error:
            raise GRPCError(Status.UNAVAILABLE, "error reading from server: EOF") from error
        finally:
            channel.close()

    async def _connect(self, target: str, channel: Channel) -> None:
        """After a failure, repeat its error until a backoff has passed. Source: GetConnection in backend/apid.go."""
        failure, clock = self._failures.get(target), self._session.clock
        if failure is None or clock.now() >= failure.time + failure.backoff:
            reason = await self._dial(target, channel)
            if not reason:
                self._failures.pop(target, None)
                return
            backoff = min(failure.backoff * _BACKOFF_FACTOR, _MAX_BACKOFF) if failure else 1.0
            failure = self._failures[target] = _Failure(reason, clock.now(), backoff)
        raise GRPCError(Status.UNAVAILABLE, f'connection error: desc = "transport: {failure.reason}"')

    async def _dial(self, target: str, channel: Channel) -> str:
        """Connect, or return why that failed in the words of Talos 1.14."""
        session, dialing = self._session, f"Error while dialing: dial tcp {format_host_port(target, TALOS_API_PORT)}"
        if any(peer.address == target and not can_reach(session, peer, TALOS_API_PORT) for peer in session.peers()):
            return f"{dialing}: i/o timeout"
        try:
            await channel.__connect__()
        except ssl.SSLCertVerificationError as error:
            is_untimely = error.verify_code in (9, 10)
            problem = "has expired or is not yet valid" if is_untimely else "signed by unknown authority"
            return f"authentication handshake failed: tls: failed to verify certificate: x509: certificate {problem}"
        except OSError:
            return f"{dialing}: connect: connection refused"
        return ""

    async def gather(self, nodes: Sequence[str], call: RelayedCall) -> Any:
        """Make a unary call to several nodes and merge the responses. Each message or error names its node."""

        async def call_one(target: str) -> Any:
            try:
                async for response in self.forward(target, call):
                    return response
                raise GRPCError(Status.UNKNOWN, "no answer")
            except GRPCError as error:
                return _error_response(call.handler.reply_type(), error)

        merged = call.handler.reply_type()
        for target, response in zip(nodes, await asyncio.gather(*map(call_one, nodes)), strict=True):
            for message in response.messages:
                message.metadata.hostname = target
            merged.MergeFrom(response)
        return merged


def mark(message: Message, target: str) -> Message:
    """Set the node on a streamed response, if its type has a metadata field."""
    if "metadata" in message.DESCRIPTOR.fields_by_name:
        message.metadata.hostname = target  # type: ignore[attr-defined]
    return message


def failed(reply: Message, target: str, error: GRPCError) -> Message:
    """Return a streamed response that reports a node's error. Raises the error if the type has no metadata field."""
    if "metadata" not in reply.DESCRIPTOR.fields_by_name:
        raise error
    _set_error(reply.metadata, error)  # type: ignore[attr-defined]
    return mark(reply, target)


def _error_response(reply: Any, error: GRPCError) -> Any:
    _set_error(reply.messages.add().metadata, error)
    return reply


def _set_error(metadata: Any, error: GRPCError) -> None:
    metadata.error = f"rpc error: code = {error.status.name.title().replace('_', '')} desc = {error.message}"
    metadata.status.code = error.status.value
    metadata.status.message = error.message or ""
