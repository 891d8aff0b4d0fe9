"""Error handling for gRPC calls from Pulumi."""

import asyncio
import contextlib
import traceback
from typing import Any, NoReturn

import grpc
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime.proto import provider_pb2, status_pb2

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.resource import ProviderError

Context = grpc.aio.ServicerContext[Any, Any]


class InitError(ProviderError):
    """A failure after which Pulumi stores the resource's ``outputs``, with the message in ``initErrors``.

    The source is ``initializationError`` in pulumi-terraform-bridge, pkg/tfbridge/provider.go.
    """

    def __init__(self, message: str, resource_id: str, outputs: Struct) -> None:
        super().__init__(message)
        self.status = status_pb2.Status(code=grpc.StatusCode.UNKNOWN.value[0], message=message)
        detail = provider_pb2.ErrorResourceInitFailed(id=resource_id, properties=outputs, reasons=[message])
        self.status.details.add().Pack(detail)


class Call:
    """The context manager for one call. It turns an exception into a gRPC status."""

    def __init__(self, context: Context) -> None:
        self._context = context

    async def __aenter__(self) -> None:
        pass

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        """Report an unexpected exception by type and location only, since its text could contain a secret."""
        if isinstance(error, InitError):
            self._context.set_trailing_metadata((("grpc-status-details-bin", error.status.SerializeToString()),))
        if isinstance(error, ProviderError):
            await self._abort(grpc.StatusCode.UNKNOWN, str(error))
        if isinstance(error, Exception) and not isinstance(error, grpc.aio.AbortError):
            frame = traceback.extract_tb(error.__traceback__)[-1]
            location = f"{frame.filename.rsplit('/', 1)[-1]}:{frame.lineno}"
            message = f"the fake provider failed: {type(error).__name__} at {location}"
            with contextlib.suppress(control.ControlError):
                await asyncio.to_thread(control.call, "defect", what=message)
            await self._abort(grpc.StatusCode.INTERNAL, message)

    async def _abort(self, code: grpc.StatusCode, message: str) -> NoReturn:
        await self._context.abort(code, message)
        raise AssertionError("abort returned")
