"""The fake Talos provider's calls to the Image Factory."""

import json
import ssl
import threading
from collections.abc import AsyncIterator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import grpc
import pytest

from talos_stacks.simulator.fake_providers.talos.provider import Talos
from talos_stacks.simulator.machine.pki import issue_server_certificate
from tests.simulator.fake_providers.plugin import Plugin, serve

SCHEMATIC = "talos:imageFactory/schematic:Schematic"
SCHEMATIC_ID = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"


@pytest.fixture
async def plugin() -> AsyncIterator[Plugin]:
    async with serve(Talos()) as plugin:
        yield plugin


class Factory(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        is_invalid = "nope" in text
        body = b"unknown extension nope\n" if is_invalid else json.dumps({"id": SCHEMATIC_ID}).encode()
        self.send_response(400 if is_invalid else 201)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture(scope="module")
def factory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    trusted, certificate = issue_server_certificate(tmp_path_factory.mktemp("factory"), "127.0.0.1")
    server = ThreadingHTTPServer(("127.0.0.1", 0), Factory)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield f"https://127.0.0.1:{server.server_port}", trusted
    server.shutdown()


async def test_schematic_upload_trusts_only_ssl_cert_file(
    plugin: Plugin, factory: tuple[str, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    url, trusted = factory
    await plugin.configure(imageFactoryUrl=url)
    with pytest.raises(grpc.aio.AioRpcError, match="CERTIFICATE_VERIFY_FAILED"):
        await plugin.create(SCHEMATIC, {"schematic": "customization: {}\n"})
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    resource_id, state = await plugin.create(SCHEMATIC, {"schematic": "customization: {}\n"})
    assert resource_id == state["id"] == SCHEMATIC_ID
    with pytest.raises(grpc.aio.AioRpcError, match="HTTP 400: unknown extension nope"):
        await plugin.create(SCHEMATIC, {"schematic": "customization: {systemExtensions: {officialExtensions: [nope]}}"})
    with pytest.raises(grpc.aio.AioRpcError, match="it is not YAML"):
        await plugin.create(SCHEMATIC, {"schematic": "a: [\n"})


async def test_schematic_loses_unknown_keys_and_has_no_schema_version(
    plugin: Plugin, factory: tuple[str, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    url, trusted = factory
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    await plugin.configure(imageFactoryUrl=url)
    inputs = {"schematic": "customization: {secureboot: {enrollKeys: nope}}"}
    resource_id, state = await plugin.create(SCHEMATIC, inputs)
    assert state == inputs | {"id": resource_id}
    of_earlier_release = state | {"__meta": '{"schema_version":"1"}'}
    assert not (await plugin.diff(SCHEMATIC, of_earlier_release, inputs)).diffs


async def test_invalid_factory_url_is_rejected(plugin: Plugin) -> None:
    with pytest.raises(grpc.aio.AioRpcError, match="imageFactoryUrl must be an https address"):
        await plugin.configure(imageFactoryUrl="factory.talos.dev")
