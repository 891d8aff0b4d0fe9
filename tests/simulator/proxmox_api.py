"""Answer the program's Proxmox VE requests in the test's own process."""

from unittest.mock import patch

import httpx

from talos_stacks.clients.proxmox import Client
from talos_stacks.simulator.cloud.proxmox import Api
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.machine.http import Request

OTHER_UUID = "0c1f7a52-6e3b-4d98-a2c4-5b8e9d0f1a23"
"""A UUID that no guest or other resource of the stack has."""


def proxmox_api(state_file, cluster, machines=None):
    """Return a context manager that sends the requests of every Proxmox VE client to the simulator's API."""
    api = Api(Store(state_file), lambda: cluster, machines)

    async def send(client, method, path, **options):
        request = client._http.build_request(method, path, **options)
        response = await api.answer(Request(method, request.url.raw_path.decode(), request.headers))
        return httpx.Response(response.status, content=response.body, request=request)

    return patch.object(Client, "_send", send)
