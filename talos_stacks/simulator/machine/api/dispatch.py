"""Route each Talos API call: inject faults, identify the caller, proxy, authorize, and record the result."""

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from google.protobuf.message import Message
from grpclib import GRPCError, Status
from grpclib.const import Handler
from grpclib.server import Stream

from talos_stacks.clients.talos.gen import (
    cluster_grpc,
    cosi_grpc,
    image_grpc,
    lifecycle_grpc,
    machine_grpc,
    storage_grpc,
)
from talos_stacks.clients.talos.services import declared_methods
from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine import apid, releases
from talos_stacks.simulator.machine.apid import IMPERSONATOR, KNOWN_ROLES, READER, ROLE_METADATA, RelayedCall, can_call
from talos_stacks.simulator.machine.boot_session import BootSession

_OPEN_SERVICES = ("storage.StorageService", "cosi.resource.State")
_SIDEROLINK_ONLY = ("Version", "Upgrade", "Reset")


def has_maintenance_service(session: BootSession) -> bool:
    """Return whether the maintenance service serves the API, instead of the regular server.

    It is a server of its own with few calls and no role check (Talos v1.12.11 internal/app/maintenance/server.go). From
    1.13 on, the ordinary API serves maintenance mode and treats every client as os:reader.
    """
    return not session.configured and releases.minor(session.entry.version) < releases.ONE_API


def _check_maintenance_call(path: str) -> None:
    """Raise UNIMPLEMENTED for a call that the maintenance service does not serve."""
    _, service, method = path.split("/")
    if service in _OPEN_SERVICES or method == "ApplyConfiguration":
        return
    if service != "machine.MachineService":
        raise GRPCError(Status.UNIMPLEMENTED, f"unknown service {service}")
    if method in _SIDEROLINK_ONLY:
        raise GRPCError(Status.UNIMPLEMENTED, "API is not implemented in maintenance mode")
    raise GRPCError(Status.UNIMPLEMENTED, f"method {method} not implemented")


@dataclass(frozen=True)
class Call:
    """One call, as passed to its handler. ``chunks`` holds every request message of a client stream."""

    session: BootSession
    request: Any
    roles: frozenset[str] = field(default=frozenset())
    chunks: tuple[Any, ...] = ()


RpcHandler = Callable[[Call], Awaitable[Message]] | Callable[[Call], AsyncIterator[Message]]
_LIFECYCLE_SERVICES = ("/machine.LifecycleService/", "/machine.ImageService/")
_WRITES = frozenset(
    {
        *("ApplyConfiguration", "Bootstrap", "Reboot", "Shutdown", "ServiceRestart", "Reset", "BlockDeviceWipe"),
        *("ImagePull", "Pull", "Upgrade", "Rollback", "EtcdRemoveMemberByID", "EtcdLeaveCluster"),
        *("EtcdForfeitLeadership", "EtcdRecover", "EtcdDefragment", "EtcdAlarmDisarm"),
    }
)
METHODS: Mapping[str, Handler] = {
    path: handler
    for module in (machine_grpc, storage_grpc, cluster_grpc, image_grpc, lifecycle_grpc, cosi_grpc)
    for path, handler in declared_methods(module.SERVICE).items()
}


def serve(session: BootSession, implementations: Mapping[str, RpcHandler]) -> dict[str, Handler]:
    """Bind the handlers to a boot session for grpclib. A declared method without a handler returns UNIMPLEMENTED."""
    return {
        path: Handler(partial(_serve, session, path, implementations.get(path)), *handler[1:])
        for path, handler in METHODS.items()
    }


async def _serve(session: BootSession, path: str, implementation: RpcHandler | None, stream: Stream[Any, Any]) -> None:
    if METHODS[path].cardinality.server_streaming:  # a stream can stay open until the machine goes down
        return await _handle(session, path, implementation, stream)
    with session.api_port.track_call():
        return await _handle(session, path, implementation, stream)


async def _handle(session: BootSession, path: str, implementation: RpcHandler | None, stream: Stream[Any, Any]) -> None:
    machine = session.machine
    lost = session.simulation.faults.should_drop(machine.name)
    drops_response = bool(machine.fault_value("drop", "answer"))
    code = Status.OK.name
    extra: Details = {"lost": True} if lost else {}
    if session.configured and stream.metadata and (nodes := _proxy_targets(stream.metadata)):
        extra["relayed"] = nodes
    try:
        if lost and not drops_response:
            return _abort_connection(stream)
        await session.clock.sleep(machine.fault_value("delay", "seconds"))
        await _respond(session, path, implementation, stream, extra)
        if lost:
            _abort_connection(stream)
    except GRPCError as error:
        code = error.status.name
        raise
    except Exception:
        code = Status.INTERNAL.name
        raise
    finally:
        machine.record(JournalEvent.CALL, **Details(method=path.rpartition("/")[2], code=code) | extra)
    return None


async def _respond(
    session: BootSession, path: str, implementation: RpcHandler | None, stream: Stream[Any, Any], details: Details
) -> None:
    """Answer or relay a call. For a write to this machine, add who received it to the journal's ``details``."""
    roles = _roles(session, stream)
    chunks = tuple([chunk async for chunk in stream])
    if not chunks:
        raise GRPCError(Status.INTERNAL, "the call ended before its request")
    metadata = stream.metadata
    assert metadata is not None  # noqa: S101 - grpclib sets it before it calls a handler
    nodes = apid.targets(path, metadata) if session.configured else None
    if nodes == (session.hardware.address,) and session.api_port.relay is None:
        nodes = None  # a machine that cannot proxy still serves calls that target itself
    if nodes:
        return await _relay(session, nodes, RelayedCall(path, METHODS[path], chunks, metadata, roles), stream)
    _authorize(session, path, roles)
    if implementation is None:
        raise GRPCError(Status.UNIMPLEMENTED, f"method {path.rpartition('/')[2]} is not simulated")
    if path.rpartition("/")[2] in _WRITES and not getattr(chunks[0], "dry_run", False):
        details.update(Details(writes=True) | session.machine.identity(session.settings))
    result = implementation(Call(session, chunks[0], roles, chunks))
    if inspect.isawaitable(result):
        return await stream.send_message(await result)
    async for message in result:
        await stream.send_message(message)
    return None


def _authorize(session: BootSession, path: str, roles: frozenset[str]) -> None:
    """Reject a call that this Talos version does not serve in its current mode, or that the roles do not permit."""
    if has_maintenance_service(session):
        _check_maintenance_call(path)
    elif path.startswith(_LIFECYCLE_SERVICES) and releases.minor(session.entry.version) < releases.LIFECYCLE_SERVICE:
        raise GRPCError(Status.UNIMPLEMENTED, f"unknown service {path.split('/')[1]}")
    elif not can_call(path, roles):
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")


async def _relay(session: BootSession, nodes: tuple[str, ...], call: RelayedCall, stream: Stream[Any, Any]) -> None:
    many = "nodes" in call.metadata
    if session.api_port.relay is None:
        raise GRPCError(Status.PERMISSION_DENIED, "no request forwarding")
    if many and not call.handler.cardinality.server_streaming:
        return await stream.send_message(await session.api_port.relay.gather(nodes, call))
    for node in nodes:
        try:
            async for message in session.api_port.relay.forward(node, call):
                await stream.send_message(apid.mark(message, node) if many else message)
        except GRPCError as error:
            if not many:
                raise
            await stream.send_message(apid.failed(call.handler.reply_type(), node, error))
    return None


def _roles(session: BootSession, stream: Stream[Any, Any]) -> frozenset[str]:
    if not session.configured:
        return frozenset({READER})
    subject = (stream.peer.cert() or {}).get("subject", ()) if stream.peer else ()
    certificate_roles = (
        frozenset(value for part in subject for key, value in part if key == "organizationName") & KNOWN_ROLES
    )
    if IMPERSONATOR in certificate_roles and stream.metadata and ROLE_METADATA in stream.metadata:
        return frozenset(str(role) for role in stream.metadata.getall(ROLE_METADATA)) & KNOWN_ROLES
    return certificate_roles


def _proxy_targets(metadata: Any) -> list[str]:
    return (
        [] if "proxyfrom" in metadata else [str(node) for key in ("node", "nodes") for node in metadata.getall(key, [])]
    )


def _abort_connection(stream: Stream[Any, Any]) -> None:
    stream._stream._transport.abort()
