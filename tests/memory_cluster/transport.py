"""Replace HTTPS to the nodes, and the probes of their ports."""

import asyncio
import json
from types import SimpleNamespace

import httpx

from talos_stacks.ports import KUBERNETES_API_PORT
from tests.clients.kubernetes.server import status_response
from tests.memory_cluster import etcd_gateway, kubernetes_api
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError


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
