"""Serve the simulator's OpenStack API on loopback, with servers that the stack did not create."""

import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.simulator.cloud.openstack.api import Api, build_services
from talos_stacks.simulator.cloud.openstack.compute import ServerMachine
from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.lab.certificates import issue_server_certificate
from talos_stacks.simulator.machine.http import HttpServer, Request, Response

CREDENTIAL = {"id": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41", "secret": "hunter2"}
AUTH = {"identity": {"methods": ["application_credential"], "application_credential": CREDENTIAL}}
SUBNET, POOL = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (2, 6))
Stop = Callable[[str], Awaitable[object]]


def server_resources(server: str, port: str, address: str, *, made_with: str = "") -> Inventory:
    """Return a server with its port and its load balancer pool member."""
    return {
        POOL: {"kind": "pool", "name": "pool", "uses": []},
        server: {"kind": "server", "name": "old", "uses": [port]},
        port: {"kind": "port", "name": "old", "address": address, "uses": [SUBNET], "made_with": made_with},
        f"{server}-member": {"kind": "member", "name": "old", "uses": [POOL], "member": [POOL, address, 6443]},
    }


@contextlib.asynccontextmanager
async def cloud(
    folder: Path, servers: Mapping[str, ServerMachine], stop: Stop, things: Inventory | None = None, **changes: Any
) -> AsyncIterator[tuple[str, list[Request]]]:
    """Yield the provider's ``cloud`` configuration and the list of requests. `SSL_CERT_FILE` must name the test CA.

    Without ``things``, each server gets a port with its machine's address.
    """
    requests: list[Request] = []
    resources = things if things is not None else {}
    for server, machine in servers.items() if things is None else ():
        resources |= server_resources(server, f"{server}-port", machine.describe()["address"])

    @contextlib.contextmanager
    def change() -> Iterator[Inventory]:
        yield resources

    async def answer(request: Request) -> Response:
        requests.append(request)
        return await api.answer(request)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issue_server_certificate(folder, "127.0.0.1")[1])
    web = HttpServer(answer)
    listening = await web.listen("127.0.0.1", 0, context)
    url = f"https://127.0.0.1:{listening.sockets[0].getsockname()[1]}"
    api = Api(url, "RegionOne", build_services(servers, stop, change))
    config = {"auth_url": f"{url}/v3", "region": "RegionOne", "insecure": False, "auth": AUTH}
    try:
        yield json.dumps({**config, **changes}), requests
    finally:
        web.close()
