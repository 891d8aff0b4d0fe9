"""A minimal Talos API server for the fake Talos provider, with real TLS and scripted responses."""

import base64
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from grpclib.server import Server

from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen import common_pb2, machine_pb2, storage_pb2
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceBase
from talos_stacks.clients.talos.gen.storage_grpc import StorageServiceBase
from tests.clients.talos.machines import archive, kubeconfig_text, server_context
from tests.clients.talos.pki import Authority

Mode = machine_pb2.ApplyConfigurationRequest
Fail = Callable[[str, int], None]


@dataclass
class Machine:
    """Records its calls. ``fail`` gets each call's name and count, and may raise to fail the call."""

    authority: Authority = field(default_factory=Authority)
    port: int = 0
    mode: machine_pb2.ApplyConfigurationRequest.Mode.ValueType = Mode.NO_REBOOT
    fail: Fail = lambda call, times: None
    calls: list[str] = field(default_factory=list)
    requests: list[Any] = field(default_factory=list)
    nodes: list[str | None] = field(default_factory=list)

    def record(self, call: str, stream: Any, request: Any) -> None:
        self.calls.append(call)
        self.requests.append(request)
        self.nodes.append(stream.metadata.get("node"))
        self.fail(call, self.calls.count(call))

    def inputs(self, **changes: Any) -> dict[str, Any]:
        client = self.authority.client()
        parts = {"caCertificate": self.authority.pem, "clientCertificate": client.crt, "clientKey": client.key}
        credentials = {name: base64.b64encode(pem).decode() for name, pem in parts.items()}
        address = {"node": "10.5.0.2", "endpoint": f"127.0.0.1:{self.port}"}
        return {**address, "clientConfiguration": credentials, **changes}


class MachineService(MachineServiceBase):
    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    async def ApplyConfiguration(self, stream: Any) -> None:  # noqa: N802
        request = await stream.recv_message()
        self.machine.record("apply", stream, request)
        response = machine_pb2.ApplyConfiguration(mode=self.machine.mode)
        await stream.send_message(machine_pb2.ApplyConfigurationResponse(messages=[response]))

    async def Bootstrap(self, stream: Any) -> None:  # noqa: N802
        self.machine.record("bootstrap", stream, await stream.recv_message())
        await stream.send_message(machine_pb2.BootstrapResponse(messages=[machine_pb2.Bootstrap()]))

    async def Kubeconfig(self, stream: Any) -> None:  # noqa: N802
        self.machine.record("kubeconfig", stream, await stream.recv_message())
        text = kubeconfig_text(self.machine.authority.pem, self.machine.authority.client())
        await stream.send_message(common_pb2.Data(bytes=archive(text)))

    async def Reset(self, stream: Any) -> None:  # noqa: N802
        self.machine.record("reset", stream, await stream.recv_message())
        await stream.send_message(machine_pb2.ResetResponse(messages=[machine_pb2.Reset()]))

    async def Version(self, stream: Any) -> None:  # noqa: N802
        self.machine.record("version", stream, await stream.recv_message())
        await stream.send_message(machine_pb2.VersionResponse(messages=[machine_pb2.Version()]))


class StorageService(StorageServiceBase):
    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    async def Disks(self, stream: Any) -> None:  # noqa: N802
        self.machine.record("disks", stream, await stream.recv_message())
        await stream.send_message(storage_pb2.DisksResponse(messages=[storage_pb2.Disks()]))


@asynccontextmanager
async def running(machine: Machine, configured: bool) -> AsyncIterator[Machine]:
    authority = machine.authority if configured else None
    machine_service, storage = MachineService(machine), StorageService(machine)
    server = Server([machine_service, storage], status_details_codec=NoDetails())
    pair = machine.authority.server("127.0.0.1") if configured else Authority("maintenance").server("127.0.0.1")
    await server.start("127.0.0.1", 0, ssl=server_context(authority, pair))
    machine.port = server._server.sockets[0].getsockname()[1]  # type: ignore[union-attr]
    try:
        yield machine
    finally:
        server.close()
        await server.wait_closed()
