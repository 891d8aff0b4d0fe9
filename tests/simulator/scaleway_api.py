"""Answer the program's Scaleway requests in the test's own process."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import httpx
import pytest

from talos_stacks.clients.scaleway import Client
from talos_stacks.simulator.cloud.objectstorage import scaleway_keys
from talos_stacks.simulator.cloud.scaleway import Api, Gateways
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.run import Run


def answer_with(monkeypatch: pytest.MonkeyPatch, handler: Callable[[httpx.Request], Any]) -> None:
    """Send the requests of every Scaleway client to a handler, which may be a coroutine function."""

    def connect(client: Client, secret_key: str, **_: float) -> None:
        client._http = httpx.AsyncClient(transport=httpx.MockTransport(handler), base_url="https://scaleway.invalid")

    monkeypatch.setattr(Client, "__init__", connect)


class _NoPorts(ExternalNetwork):
    async def listen(self, *_: Any, **__: Any) -> None:
        """Open no socket."""

    def close(self, *_: Any, **__: Any) -> None:
        """Close no socket."""


class LabApi:
    """The simulator's API for the inventory scaleway.json in a folder. An instance is a handler for ``answer_with``."""

    def __init__(self, folder: Path, cluster: object = None) -> None:
        run = Run(folder.name, folder.parent)
        run.passphrase.write_text("x")
        self._headers = {"x-auth-token": scaleway_keys(run)["scalewaySecretKey"]}
        self._api = Api(run, Gateways(run, _NoPorts(0), Journal(run.journal), lambda *_: True), cluster)

    async def send(self, method: str, path: str, body: bytes = b"") -> Response:
        return await self._api.answer(Request(method, path, self._headers, body))

    async def __call__(self, request: httpx.Request) -> httpx.Response:
        response = await self.send(request.method, request.url.raw_path.decode(), request.content)
        return httpx.Response(response.status, content=response.body, headers=dict(response.headers))
