"""Direct HTTPS requests: response framing, and the errors that callers rely on."""

import asyncio
import contextlib
import ssl

import pytest

from talos_stacks.clients.talos import https, tls
from tests.clients.talos.machines import server_context
from tests.clients.talos.pki import Authority

ADDRESS = "127.7.0.1"
AUTHORITY = Authority()
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


def client_context(trusted=AUTHORITY):
    pair = AUTHORITY.client()
    return tls.client_context(trusted.pem, pair.crt, pair.key, alpn=("http/1.1",))


@contextlib.asynccontextmanager
async def server(response):
    """Serve one fixed response and yield the port. With None, wait for the client to give up."""

    async def handle(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            await reader.readuntil(b"\r\n\r\n")
            if response is None:
                await reader.read()
            else:
                writer.write(response)
                await writer.drain()

    context = server_context(AUTHORITY, AUTHORITY.server(ADDRESS))
    async with await asyncio.start_server(handle, ADDRESS, 0, ssl=context) as listener:
        yield listener.sockets[0].getsockname()[1]


@pytest.mark.parametrize(
    "response",
    [
        OK,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n",
        b"HTTP/1.0 200 OK\r\n\r\nok",
    ],
    ids=["length", "chunked", "until close"],
)
async def test_body_is_read_with_any_framing(response):
    async with server(response) as port:
        assert await https.fetch(ADDRESS, port, client_context(), "/", timeout=60) == https.Response(200, b"ok")


async def test_proxy_variables_are_ignored(monkeypatch):
    async with server(OK) as port, server(b"") as proxy:
        monkeypatch.setenv("https_proxy", f"http://{ADDRESS}:{proxy}")
        monkeypatch.setenv("no_proxy", "")
        assert (await https.fetch(ADDRESS, port, client_context(), "/", timeout=60)).status == 200


@pytest.mark.parametrize("response", [b"", OK[:-1], b"SSH-2.0\r\n\r\n"], ids=["empty", "truncated", "not HTTP"])
async def test_invalid_response_raises_value_error(response):
    async with server(response) as port:
        with pytest.raises(ValueError, match="invalid HTTP response"):
            await https.fetch(ADDRESS, port, client_context(), "/", timeout=60)


async def test_oversized_body_is_rejected(monkeypatch):
    monkeypatch.setattr(https, "_MAX_BODY", 1)
    async with server(OK) as port:
        with pytest.raises(ValueError, match="too large"):
            await https.fetch(ADDRESS, port, client_context(), "/", timeout=60)


async def test_untrusted_certificate_raises_the_ssl_error():
    async with server(OK) as port:
        with pytest.raises(ssl.SSLCertVerificationError):
            await https.fetch(ADDRESS, port, client_context(Authority("other")), "/", timeout=60)


async def test_closed_port_raises_connection_refused():
    async with server(OK) as port:
        context = client_context()
    with pytest.raises(ConnectionRefusedError):
        await https.fetch(ADDRESS, port, context, "/", timeout=60)


async def test_stream_from_silent_server_times_out():
    async with server(None) as port:
        with pytest.raises(TimeoutError):
            async with https.stream(ADDRESS, port, client_context(), "/", method="GET", body=b"", timeout=0.1):
                pytest.fail("the server sent no response")
