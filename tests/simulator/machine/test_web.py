"""The HTTP client and server that the simulator uses."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import suppress

import pytest

from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.machine.http import Client, HttpServer, Request, Response, send_request
from talos_stacks.simulator.machine.pki import client_context, new_ca, server_context

HOST, PORT = "127.0.10.202", 6443
AUTHORITY = new_ca("web")
PAIR = AUTHORITY.issue("web", [SERVER_AUTH], hosts=[HOST])


@pytest.fixture
async def server() -> AsyncIterator[list[Request]]:
    """Run a server that echoes the request body, and yield the list of its requests."""
    requests: list[Request] = []

    async def echo(request: Request) -> Response:
        requests.append(request)
        return Response(200, request.body, "text/plain")

    web = HttpServer(echo)
    await web.listen(HOST, PORT, server_context(PAIR))
    yield requests
    web.close()


def client_tls() -> ssl.SSLContext:
    return client_context(AUTHORITY.crt)


async def send_raw(text: bytes) -> bytes:
    """Send raw bytes, and return what the server sends until it closes the connection."""
    reader, writer = await asyncio.open_connection(HOST, PORT, ssl=client_tls())
    writer.write(text)
    try:
        return await asyncio.wait_for(reader.read(), 60)
    finally:
        writer.close()


async def test_request_gets_a_response(server: list[Request]) -> None:
    response = await send_request(
        HOST, PORT, client_tls(), "/a?b=c", method="PUT", body={"d": 1}, headers={"X-Own": "e"}
    )
    assert (response.status, response.json()) == (200, {"d": 1})
    (request,) = server
    assert (request.method, request.path, request.headers["x-own"]) == ("PUT", "/a?b=c", "e")


async def test_client_reuses_connection_and_reconnects_after_restart() -> None:
    connections = set[asyncio.StreamWriter]()

    async def number_connections(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.add(writer)
        with suppress(asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n"):
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n%d" % len(connections))

    client, bodies = Client(client_tls()), list[bytes]()
    for _ in range(2):
        async with await asyncio.start_server(number_connections, HOST, PORT, ssl=server_context(PAIR)):
            bodies += [(await client.request(HOST, PORT, "/")).body for _ in range(3)]
            for writer in connections:
                writer.transport.abort()
        await asyncio.sleep(0)
    client.close()
    assert bodies == [b"1"] * 3 + [b"2"] * 3


async def test_chunked_body_is_reassembled(server: list[Request]) -> None:
    head = b"PATCH /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
    raw = await send_raw(head + b"3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
    assert raw.endswith(b"\r\n\r\nabcde")
    assert server[0].body == b"abcde"


async def test_server_keeps_connection_alive(server: list[Request]) -> None:
    template = b"GET /%d HTTP/1.1\r\nHost: a\r\n\r\n"
    raw = await send_raw(template % 1 + template % 2 + b"GET /3 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
    assert raw.count(b"HTTP/1.1 200") == 3
    assert [request.path for request in server] == ["/1", "/2", "/3"]


@pytest.mark.parametrize(
    "text",
    [
        b"nonsense\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
        b"GET / HTTP/1.1\r\n\r\n",
    ],
    ids=["nonsense", "no length", "two lengths", "no host"],
)
async def test_malformed_request_closes_the_connection(text: bytes, server: list[Request]) -> None:
    assert await send_raw(text) == b""
    assert not server
    assert (await send_request(HOST, PORT, client_tls(), "/")).status == 200, "the server still serves other clients"


async def test_truncated_response_raises_connection_error() -> None:
    async def send_half(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc")
        writer.close()

    async with await asyncio.start_server(send_half, HOST, PORT, ssl=server_context(PAIR)):
        with pytest.raises(ConnectionError, match=rf"{HOST}:{PORT} closed the connection in the middle of a response"):
            await send_request(HOST, PORT, client_tls(), "/")
