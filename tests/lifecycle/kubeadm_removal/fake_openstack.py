"""Serve the simulator's OpenStack API in memory, with servers that the stack did not create."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from typing import Any
from unittest.mock import patch

import httpx

from talos_stacks.core import tokens
from talos_stacks.simulator.cloud.openstack.api import Api, build_services
from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.machine.http import Request, Response

CREDENTIAL = {"id": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41", "secret": "hunter2"}
AUTH = {"identity": {"methods": ["application_credential"], "application_credential": CREDENTIAL}}
SUBNET, POOL = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (2, 6))
URL = "https://openstack.invalid"
Stop = Callable[[str], Awaitable[object]]


def provider_entry(url: str) -> dict[str, Any]:
    """Return the state entry of an OpenStack provider that was deployed with this server."""
    kind = f"{tokens.PROVIDER_PREFIX}openstack"
    inputs = {"authUrl": f"{url}/v3", "insecure": True}
    return {"urn": f"urn:pulumi:lab::talos-stacks::{kind}::openstack", "type": kind, "inputs": inputs}


def empty_pool() -> Inventory:
    return {POOL: {"kind": "pool", "name": "pool", "uses": []}}


def pool_addresses(things: Inventory) -> list[str]:
    return [thing["member"][1] for thing in things.values() if thing["kind"] == "member"]


def server_resources(server: str, port: str, address: str, *, made_with: str = "") -> Inventory:
    """Return a server with its port and its load balancer pool member."""
    return {
        **empty_pool(),
        server: {"kind": "server", "name": "old", "uses": [port]},
        port: {"kind": "port", "name": "old", "address": address, "uses": [SUBNET], "made_with": made_with},
        f"{server}-member": {"kind": "member", "name": "old", "uses": [POOL], "member": [POOL, address, 6443]},
    }


@contextlib.asynccontextmanager
async def cloud(
    servers: Mapping[str, Any],
    stop: Stop,
    things: Inventory | None = None,
    fault: Callable[[Request], int | None] = lambda _: None,
    **changes: Any,
) -> AsyncIterator[tuple[str, list[Request]]]:
    """Yield the provider's ``cloud`` configuration and the list of requests.

    Without ``things``, each server gets a port with its machine's address. ``fault`` returns the status with which a
    request fails, if any.
    """
    requests: list[Request] = []
    resources = things if things is not None else {}
    for server, machine in servers.items() if things is None else ():
        resources |= server_resources(server, f"{server}-port", machine.describe()["address"])

    @contextlib.contextmanager
    def change() -> Iterator[Inventory]:
        yield resources

    async def answer(sent: httpx.Request) -> httpx.Response:
        await asyncio.sleep(0)
        request = Request(sent.method, sent.url.raw_path.decode(), sent.headers, sent.content)
        requests.append(request)
        status = fault(request)
        response = Response(status) if status else await api.answer(request)
        return httpx.Response(response.status, content=response.body, headers=response.headers)

    def client(**_: object) -> httpx.AsyncClient:
        return httpx.AsyncClient(transport=httpx.MockTransport(answer))

    api = Api(URL, "RegionOne", build_services(servers, stop, change))
    config = {"auth_url": f"{URL}/v3", "region": "RegionOne", "insecure": True, "auth": AUTH}
    with patch("talos_stacks.clients.openstack.async_client", client):
        yield json.dumps({**config, **changes}), requests
