"""Closing the Talos API listener aborts every connection and leaves no port open."""

import asyncio
import contextlib
import gc

import pytest
from grpclib.protocol import H2Protocol

from talos_stacks.clients.talos import tls
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.machine import apid
from talos_stacks.simulator.machine.apid import Listener
from talos_stacks.simulator.machine.pki import CertKeyPair, new_ca, server_context


def certificate(address: str) -> CertKeyPair:
    return new_ca("talos").issue("talos", [SERVER_AUTH], hosts=[address])


async def test_close_aborts_connection_in_tls_handshake(monkeypatch: pytest.MonkeyPatch) -> None:
    accepted = asyncio.Event()
    factory = apid._Server._protocol_factory

    def accept(server: apid._Server) -> H2Protocol:
        accepted.set()
        return factory(server)

    monkeypatch.setattr(apid._Server, "_protocol_factory", accept)
    port = Listener("127.0.10.201", server_context(certificate("127.0.10.201"), h2=True), {})
    await port.open()
    reader, writer = await asyncio.open_connection("127.0.10.201", TALOS_API_PORT)
    await asyncio.wait_for(accepted.wait(), 60)
    port.close()
    with contextlib.suppress(ConnectionError):
        await writer.start_tls(tls.insecure_context())
        await asyncio.wait_for(reader.read(), 60)  # returns when the connection is closed
    writer.close()


async def test_close_tolerates_finished_connection_awaiting_gc() -> None:
    port = Listener("127.0.10.201", server_context(certificate("127.0.10.201"), h2=True), {})
    await port.open()
    gc.disable()
    try:
        _, writer = await asyncio.open_connection("127.0.10.201", TALOS_API_PORT, ssl=tls.insecure_context())
        assert port._server
        (protocol,) = port._server.protocols
        async with asyncio.timeout(60):
            while not hasattr(protocol, "connection"):
                await asyncio.sleep(0)
            writer.close()
            while hasattr(protocol.connection, "_transport"):
                await asyncio.sleep(0)
        port.close()
    finally:
        gc.enable()


@pytest.mark.parametrize("steps", range(8))
async def test_canceled_start_leaves_no_open_port(steps: int) -> None:
    address, context = "127.0.10.202", server_context(certificate("127.0.10.202"), h2=True)
    port = Listener(address, context, {})
    starting = asyncio.create_task(port.open())
    for _ in range(steps):
        await asyncio.sleep(0)
    if starting.cancel():
        with pytest.raises(asyncio.CancelledError):
            await starting
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(address, TALOS_API_PORT)
    port.close()
