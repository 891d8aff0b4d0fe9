"""Replace HTTPS to the nodes, and the probes of their ports."""

import asyncio
import json
from functools import cache
from types import SimpleNamespace

import httpx

from talos_stacks.core.ports import KUBERNETES_API_PORT
from tests.clients.kubernetes.server import status_response
from tests.memory_cluster import etcd_gateway, kubernetes_api
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError

_parse_url = cache(httpx.URL)


class DirectClient(httpx.AsyncClient):
    """Passes a request straight to its transport. Merging URLs and cookies would take a third of a test's time."""

    def __init__(self, transport, base_url, timeout):
        super().__init__(transport=transport, base_url=_parse_url(base_url), timeout=timeout, trust_env=False)
        self._send_directly = transport.handle_async_request
        self._server = base_url

    async def request(self, method, path, params=None, **options):
        query = f"?{httpx.QueryParams(params)}" if params else ""
        url = _parse_url(self._server + path + query)
        request = httpx.Request(method, url, extensions={"timeout": self.timeout.as_dict()}, **options)
        response = await self._send_directly(request)
        response.request = request
        return response


async def send_request(cluster, request):
    serve = kubernetes_api.serve if request.url.port == KUBERNETES_API_PORT else etcd_gateway.serve
    try:
        async with asyncio.timeout(request.extensions["timeout"]["read"]):
            machine = await cluster.connect(request.url.host, request.url.port)
            result = await serve(machine, request, json.loads(request.content or "{}"))
    except TimeoutError:
        raise httpx.ReadTimeout("no response") from None
    except LostConnectionError:
        raise httpx.ConnectError("no connection") from None
    except HttpError as error:
        return status_response(error.status, str(error))
    except RpcError as error:
        return httpx.Response(500, json={"code": error.code.value, "message": str(error)})
    return httpx.Response(200, json=result or {})


async def open_connection(cluster, host, port, *, ssl=None):
    """Accept a TCP connection that carries no data. A TLS handshake fails."""
    try:
        await cluster.connect(host, port)
    except LostConnectionError:
        raise ConnectionRefusedError from None
    if ssl:
        raise ConnectionResetError
    return None, SimpleNamespace(close=lambda: None)
