"""Send log messages from a plugin to the Pulumi engine, which shows them next to the resource."""

import asyncio
import contextlib

import grpc
from pulumi.runtime.proto import engine_pb2, engine_pb2_grpc

from talos_stacks.core.progress import WARNING_PREFIX, is_ephemeral
from talos_stacks.core.secrets.masking import mask
from talos_stacks.engine.plain_hints import address_plain_hints


def stack_of(urn: str) -> str:
    """Return the name of a resource's stack."""
    return urn.removeprefix("urn:pulumi:").partition("::")[0]


def address_hints_for(urn: str, text: str) -> str:
    """Address the commands in a message to the stack of a resource, and mask its secrets."""
    return address_plain_hints(stack_of(urn), mask(text))


class EngineLog:
    """The engine's log. Messages are dropped if the engine is gone, or if its address is empty."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._stub: engine_pb2_grpc.EngineStub | None = None
        self._pending: set[asyncio.Task[None]] = set()

    def info(self, urn: str, message: str) -> None:
        """Send a progress message in the background, as a warning if it has that prefix."""
        severity = engine_pb2.WARNING if message.startswith(WARNING_PREFIX) else engine_pb2.INFO
        request = engine_pb2.LogRequest(
            severity=severity, message=message.removeprefix(WARNING_PREFIX), urn=urn, ephemeral=is_ephemeral(message)
        )
        task = asyncio.ensure_future(self._send(request))
        self._pending.add(task)
        task.add_done_callback(self._pending.discard)

    async def warn(self, urn: str, message: str) -> None:
        """Send a warning, and wait until the engine has received it."""
        await self._send(engine_pb2.LogRequest(severity=engine_pb2.WARNING, message=message, urn=urn))

    async def error(self, urn: str, message: str) -> None:
        """Send an error, and wait until the engine has received it."""
        await self._send(engine_pb2.LogRequest(severity=engine_pb2.ERROR, message=message, urn=urn))

    async def _send(self, request: engine_pb2.LogRequest) -> None:
        if not self._address:
            return
        request.message = address_hints_for(request.urn, request.message)
        if self._stub is None:
            direct = [("grpc.enable_http_proxy", 0)]  # gRPC would send even loopback traffic through http_proxy
            self._stub = engine_pb2_grpc.EngineStub(grpc.aio.insecure_channel(self._address, options=direct))
        with contextlib.suppress(grpc.RpcError):
            await self._stub.Log(request, timeout=5)  # type: ignore[misc]  # the stub is typed for blocking calls
