"""Fixtures for the fake provider tests."""

import socket
import threading
from collections.abc import AsyncIterator, Iterator
from http.server import ThreadingHTTPServer
from pathlib import Path

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.provider import Proxmoxve
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.simulator.fake_providers.plugin import Plugin, serve
from tests.simulator.fake_providers.proxmox import TOKEN, FakeMachines, Images


@pytest.fixture(scope="module")
def factory() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Images)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()


@pytest.fixture
def closed_port() -> Iterator[int]:
    """A loopback port that refuses connections, because it is bound but not listening."""
    with socket.socket() as reservation:
        reservation.bind(("127.0.0.1", 0))
        yield reservation.getsockname()[1]


@pytest.fixture
def machines() -> FakeMachines:
    return FakeMachines()


@pytest.fixture
async def proxmox(tmp_path: Path, machines: FakeMachines) -> AsyncIterator[Plugin]:
    async with serve(Proxmoxve(Store(tmp_path / "proxmox.json"), machines)) as plugin:
        await plugin.configure(endpoint="https://pve:8006", apiToken=TOKEN, insecure="true")
        yield plugin
