"""Run a Pulumi provider plugin process. The simulator's fake providers use this too."""

import asyncio
import os
import signal
from collections.abc import Awaitable, Callable, Sequence

import grpc
from pulumi.runtime.proto import provider_pb2_grpc

_MAX_MESSAGE = 400 << 20  # bytes; Pulumi's own limit
_OPTIONS = [("grpc.max_receive_message_length", _MAX_MESSAGE), ("grpc.max_send_message_length", _MAX_MESSAGE)]
_PARENT_POLL = 0.25  # seconds
_GRACE = 0.5  # seconds for calls in flight to finish


def engine_address(arguments: Sequence[str]) -> str:
    """Return the engine's address, which is the last argument that is not a flag; empty if there is none."""
    return next((argument for argument in reversed(arguments) if not argument.startswith("-")), "")


async def serve_plugin(
    servicer: provider_pb2_grpc.ResourceProviderServicer, on_stop: Callable[[], Awaitable[None]] | None = None
) -> None:
    """Print the port for the engine, then serve until SIGINT, SIGTERM or the exit of the parent process.

    A killed engine does not stop its plugins. Without the parent check, an orphan and the next update could upgrade
    the same node at once. ``on_stop`` is awaited before the server stops.
    """
    parent = os.getppid()  # read before printing the port, after which the engine may exit at any time
    server = grpc.aio.server(options=_OPTIONS)
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(servicer, server)
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    print(port, flush=True)  # noqa: T201 - the plugin protocol
    watcher = asyncio.create_task(_stop_when_orphaned(parent, stop))
    await stop.wait()
    watcher.cancel()
    if on_stop:
        await on_stop()
    await server.stop(grace=_GRACE)


async def _stop_when_orphaned(parent: int, stop: asyncio.Event) -> None:
    while os.getppid() == parent:
        await asyncio.sleep(_PARENT_POLL)
    stop.set()
