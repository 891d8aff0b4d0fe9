"""The provider's gRPC servicer and entry point."""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any, TypeVar, cast

import grpc
from pulumi.provider.experimental.server import ProviderServicer

from talos_stacks.core.errors import OperationError
from talos_stacks.core.secrets.masking import mask
from talos_stacks.engine.plugin.log import EngineLog, address_hints_for
from talos_stacks.engine.plugin.plugin import Plugin
from talos_stacks.engine.plugin.process import engine_address, serve_plugin
from talos_stacks.lifecycle.manifests.spec import HELD

T = TypeVar("T")


class Servicer(ProviderServicer):
    """The SDK's servicer, except that expected errors reach the user as plain messages without a traceback."""

    async def Configure(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Store the provider configuration, and check a destroy. The SDK does not pass on the provider's URN."""
        response = await _plain_errors(super().Configure(request, context), context)
        try:
            await cast(Plugin, self._provider).prepare_destroy(request.urn, request.id)
        except OperationError as error:  # Pulumi puts three URNs before the message.
            await context.abort(grpc.StatusCode.UNKNOWN, address_hints_for(request.urn, f"\n{error}"))
        return response

    async def Check(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Validate the inputs, and copy them to the response as they are, which saves encoding them again."""
        request.ClearField("olds")
        response = await _plain_errors(super().Check(request, context), context, request.urn)
        response.inputs.CopyFrom(request.news)
        return response

    async def Diff(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Compare the inputs with the state. Its outputs can still name a hold that an earlier update has ended."""
        state, last_inputs = request.olds.fields, request.old_inputs.fields
        if HELD in state and HELD in last_inputs:
            state[HELD].CopyFrom(last_inputs[HELD])
        elif HELD in state:
            del state[HELD]
        return await _plain_errors(super().Diff(request, context), context, request.urn)

    async def Create(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Create a resource."""
        return await _plain_errors(super().Create(request, context), context, request.urn)

    async def Update(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Update a resource."""
        return await _plain_errors(super().Update(request, context), context, request.urn)

    async def Read(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Read a resource's live state."""
        return await _plain_errors(super().Read(request, context), context, request.urn)

    async def Delete(self, request: Any, context: Any) -> Any:  # noqa: N802
        """Delete a resource using its latest inputs. Its outputs have the settings from its last real change."""
        for name, value in request.old_inputs.fields.items():
            request.properties.fields[name].CopyFrom(value)
        return await _plain_errors(super().Delete(request, context), context, request.urn)


async def _plain_errors(response: Awaitable[T], context: Any, urn: str = "") -> T:
    try:
        return await response
    except asyncio.CancelledError:
        await context.abort(grpc.StatusCode.CANCELLED, "interrupted; run the same command again to resume")
        raise
    except Exception as error:
        # The SDK's servicer wraps every exception in one whose message is a traceback.
        cause = error.__context__ or error
        if not isinstance(cause, OperationError):
            if (masked := mask(str(error))) != str(error):
                await context.abort(grpc.StatusCode.UNKNOWN, masked)
            raise
        await context.abort(grpc.StatusCode.UNKNOWN, address_hints_for(urn, str(cause)))
        raise


def main(arguments: Sequence[str]) -> None:
    """Serve the provider until Pulumi stops it or exits."""
    address = engine_address(arguments)
    plugin = Plugin(EngineLog(address))
    asyncio.run(serve_plugin(Servicer([], "", plugin, address), on_stop=plugin.cancel))
