"""Direct HTTPS requests to a node, and certificate probes. Proxies from the environment are never used."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass

lazy import httpx

from talos_stacks.clients.talos import address_map, tls
lazy from talos_stacks.clients.talos.api_transport import ApiTransport, socket_error

_MAX_BODY = 1 << 22  # bytes


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes


async def fetch(
    address: str,
    port: int,
    context: ssl.SSLContext,
    path: str,
    *,
    method: str = "GET",
    body: bytes = b"",
    timeout: float = 10.0,
) -> Response:
    """Send a request and read the whole response within ``timeout`` seconds. Raises the same errors as `stream`."""
    async with (
        asyncio.timeout(timeout),
        stream(address, port, context, path, method=method, body=body, timeout=timeout) as response,
    ):
        content = b""
        async for chunk in response.aiter_bytes():
            content += chunk
            if len(content) > _MAX_BODY:
                raise ValueError("the response is too large")
        return Response(response.status_code, content)


@contextlib.asynccontextmanager
async def stream(
    address: str, port: int, context: ssl.SSLContext, path: str, *, method: str, body: bytes, timeout: float
) -> AsyncIterator[httpx.Response]:
    """Send a request on a new connection and yield the unread response. ``timeout`` is in seconds, for each read.

    Raises TimeoutError, ssl.SSLError, OSError, or ValueError if the server does not speak valid HTTP.
    """
    request = httpx.Request(
        method,
        address_map.url(address, port) + path,
        headers={"Host": address_map.format_host_port(address, port), "Connection": "close"},
        content=body,
        extensions={"timeout": httpx.Timeout(timeout).as_dict()},
    )
    try:
        # Unlike a client, a bare transport ignores proxy variables and requests no compression.
        async with (
            ApiTransport(verify=context) as transport,
            contextlib.aclosing(await transport.handle_async_request(request)) as response,
        ):
            yield response
    except httpx.TimeoutException:
        raise TimeoutError from None
    except httpx.NetworkError as error:
        raise socket_error(error) from None
    except httpx.HTTPError:
        raise ValueError("invalid HTTP response") from None


async def certificate(address: str, port: int, *, within: float = 3.0) -> bytes | None:
    """Return a server's certificate as DER, without verifying it; None if the server is unreachable."""
    try:
        async with asyncio.timeout(within):
            _, writer = await asyncio.open_connection(*address_map.resolve(address, port), ssl=tls.insecure_context())
    except OSError, TimeoutError:
        return None
    der: bytes | None = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.close()
    return der


async def certificates(servers: Iterable[str]) -> dict[str, str]:
    """Return the unverified PEM certificate of each reachable ``host:port``."""
    endpoints = [server for server in servers if server]
    pairs = map(address_map.split_host_port, endpoints)
    results = await asyncio.gather(*(certificate(*pair) for pair in pairs))
    return {server: ssl.DER_cert_to_PEM_cert(der) for server, der in zip(endpoints, results, strict=True) if der}
