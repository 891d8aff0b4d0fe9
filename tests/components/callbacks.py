"""Call a program's transforms and hooks as Pulumi's engine does, but without the SDK's gRPC servers."""

import asyncio
import inspect
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, NoReturn
from unittest.mock import patch

import grpc
import pulumi
from pulumi.runtime import _callbacks, rpc
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto import callback_pb2

from talos_stacks.simulator.fake_providers.values import encode
from tests.state_entries import resource_name

Resource = dict[str, Any]
"""A resource in the format of Pulumi's state."""


class Hooks:
    """The hooks of one program. A thread of its monitor calls them."""

    def __init__(self) -> None:
        self.by_name: dict[str, Any] = {}

    @contextmanager
    def collecting(self) -> Iterator[None]:
        """Keep each hook that the program registers."""

        def keeping(register: Any) -> Any:
            def keep(servicer: _CallbackServicer, hook: Any) -> None:
                self.by_name[hook.name], self._loop = hook, servicer._loop
                register(servicer, hook)

            return keep

        methods = ("register_resource_hook", "register_error_hook")
        with patch.multiple(_CallbackServicer, **{name: keeping(getattr(_CallbackServicer, name)) for name in methods}):
            yield

    def call(self, name: str, new: Resource, old: Resource | None = None) -> None:
        """Call a hook of a step, and raise its exception."""

        async def run() -> None:
            values = {
                f"{age}_{part}": rpc.deserialize_properties(encode(resource[part]), keep_unknowns=True)
                for age, resource in (("new", new), ("old", old))
                for part in ("inputs", "outputs")
                if resource
            }
            result = self.by_name[name](pulumi.ResourceHookArgs(*_identity(new), **values))
            if inspect.isawaitable(result):
                await result

        asyncio.run_coroutine_threadsafe(run(), self._loop).result()

    def call_on_error(self, name: str, new: Resource, operation: str, error: Exception) -> None:
        failure = pulumi.ErrorHookArgs(*_identity(new), failed_operation=operation, errors=[str(error)])
        asyncio.run_coroutine_threadsafe(self.by_name[name](failure), self._loop).result()


def _identity(resource: Mapping[str, Any]) -> tuple[str, str, str, str]:
    return resource["urn"], str(resource["id"]), resource_name(resource), resource["type"]


def invoke(callback: callback_pb2.Callback, request: Any) -> bytes:
    """Return the response of a callback. If it fails, raise the ``grpc.RpcError`` that the SDK expects of a monitor."""
    servicer = next(item for item in list(_CallbackServicer._servicers) if callback.token in item._callbacks)
    call = callback_pb2.CallbackInvokeRequest(token=callback.token, request=request.SerializeToString())
    answer = servicer.Invoke(call, SimpleNamespace(abort=_abort))
    return asyncio.run_coroutine_threadsafe(answer, servicer._loop).result().response


class _CallbackError(grpc.RpcError):
    def code(self) -> grpc.StatusCode:
        return self.args[0]

    def details(self) -> str:
        return self.args[1]


async def _abort(code: grpc.StatusCode, details: str) -> NoReturn:
    raise _CallbackError(code, details)


class _NoServer:
    def add_generic_rpc_handlers(self, *_: object) -> None:
        """Serve nothing."""

    add_registered_method_handlers = add_generic_rpc_handlers

    def add_insecure_port(self, address: str) -> int:
        return 0

    async def start(self) -> None:
        await asyncio.sleep(0)  # The SDK starts another server for each callback that it registers meanwhile.

    async def stop(self, grace: float) -> None:
        await asyncio.sleep(0)


def without_servers() -> Any:
    """Return a context manager in which the SDK opens no port for its callbacks."""
    return patch.object(_callbacks, "aio", SimpleNamespace(server=lambda **_: _NoServer()))
