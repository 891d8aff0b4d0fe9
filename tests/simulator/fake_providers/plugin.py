"""Call a fake provider over gRPC, as Pulumi does."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any

import grpc
from pulumi.runtime.proto import provider_pb2 as proto
from pulumi.runtime.proto import provider_pb2_grpc

from talos_stacks.simulator.fake_providers.resource import Provider
from talos_stacks.simulator.fake_providers.servicer import Servicer
from talos_stacks.simulator.fake_providers.values import decode, encode

CheckResult = tuple[dict[str, Any], list[tuple[str, str]]]


class Plugin:
    """A client that takes and returns plain values. A failed call raises ``grpc.aio.AioRpcError``."""

    def __init__(self, stub: Any, warnings: list[str], errors: list[str]) -> None:
        self.stub = stub
        self.warnings = warnings
        self.errors = errors

    async def configure(self, **config: Any) -> None:
        await self.stub.Configure(proto.ConfigureRequest(args=encode(config)))

    async def check_config(self, **config: Any) -> list[tuple[str, str]]:
        response = await self.stub.CheckConfig(proto.CheckRequest(urn=urn("pulumi:providers:x"), news=encode(config)))
        return [(failure.property, failure.reason) for failure in response.failures]

    async def check(self, token: str, news: dict[str, Any], name: str = "a") -> CheckResult:
        response = await self.stub.Check(proto.CheckRequest(urn=urn(token, name), news=encode(news)))
        return decode(response.inputs), [(failure.property, failure.reason) for failure in response.failures]

    async def create(self, token: str, inputs: dict[str, Any], preview: bool = False) -> tuple[str, dict[str, Any]]:
        response = await self.stub.Create(
            proto.CreateRequest(urn=urn(token), properties=encode(inputs), preview=preview)
        )
        return response.id, decode(response.properties)

    async def diff(
        self, token: str, state: dict[str, Any], news: dict[str, Any], ignored: Sequence[str] = ()
    ) -> proto.DiffResponse:
        request = proto.DiffRequest(
            id="x", urn=urn(token), olds=encode(state), news=encode(news), ignoreChanges=ignored
        )
        response: proto.DiffResponse = await self.stub.Diff(request)
        return response

    async def update(self, token: str, resource_id: str, state: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        request = proto.UpdateRequest(id=resource_id, urn=urn(token), olds=encode(state), news=encode(news))
        return decode((await self.stub.Update(request)).properties)

    async def read(
        self, token: str, resource_id: str, state: dict[str, Any], inputs: dict[str, Any] | None = None
    ) -> proto.ReadResponse:
        request = proto.ReadRequest(
            id=resource_id, urn=urn(token), properties=encode(state), inputs=encode(inputs or {})
        )
        response: proto.ReadResponse = await self.stub.Read(request)
        return response

    async def delete(self, token: str, resource_id: str, state: dict[str, Any]) -> None:
        await self.stub.Delete(proto.DeleteRequest(id=resource_id, urn=urn(token), properties=encode(state)))


@asynccontextmanager
async def serve(provider: Provider) -> AsyncIterator[Plugin]:
    """Serve a provider on a free port."""
    warnings: list[str] = []
    errors: list[str] = []

    async def log(_urn: str, message: str) -> None:
        warnings.append(message)

    async def log_error(_urn: str, message: str) -> None:
        errors.append(message)

    server = grpc.aio.server()
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(Servicer(provider, log, log_error), server)
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        yield Plugin(provider_pb2_grpc.ResourceProviderStub(channel), warnings, errors)
    await server.stop(grace=5)  # Without a grace period, gRPC logs an error for a connection that is still closing.


def urn(token: str, name: str = "a") -> str:
    """Return a resource's URN."""
    return f"urn:pulumi:test::project::{token}::{name}"
