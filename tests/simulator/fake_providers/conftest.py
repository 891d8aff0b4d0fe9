"""Fixtures of the pretended Proxmox VE."""

import threading
from collections.abc import AsyncIterator, Iterator
from http.server import ThreadingHTTPServer
from pathlib import Path

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.provider import Proxmoxve
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.simulator.fake_providers.plugin import Plugin, served
from tests.simulator.fake_providers.proxmox import TOKEN, Images, World


@pytest.fixture(scope="module")
def factory() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Images)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
async def proxmox(tmp_path: Path, world: World) -> AsyncIterator[Plugin]:
    async with served(Proxmoxve(Store(tmp_path / "proxmox.json"), world)) as plugin:
        await plugin.configure(endpoint="https://pve:8006", apiToken=TOKEN, insecure="true")
        yield plugin
