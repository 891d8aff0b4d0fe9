"""One call of an HTTPS API at a machine's own address, with nothing between."""

import asyncio
import contextlib
import http.client
import io
import ssl
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos import tls

_LARGEST_ANSWER = 1 << 22  # bytes
_LONGEST_LINE = 1 << 20  # bytes


@dataclass(frozen=True)
class Answer:
    """What came back."""

    status: int
    body: bytes


async def ask(
    address: str, port: int, context: ssl.SSLContext, path: str, *, method: str = "GET", body: bytes = b""
) -> Answer:
    """Make a call; raises OSError, ssl.SSLError, and ValueError for what is not HTTP."""
    async with asking(address, port, context, path, method=method, body=body) as reader:
        received = b""
        while len(received) < _LARGEST_ANSWER and (chunk := await reader.read(_LARGEST_ANSWER)):
            received += chunk
    response = http.client.HTTPResponse(_Received(received), method=method)  # type: ignore[arg-type]  # reads of it only
    try:
        response.begin()
        return Answer(response.status, response.read())
    except http.client.HTTPException:
        raise ValueError("no HTTP") from None


async def certificate(address: str, port: int, *, within: float = 3.0) -> bytes | None:
    """Return the certificate that is shown at an address, as DER, whoever signed it; None without an answer."""
    try:
        async with asyncio.timeout(within):
            _, writer = await asyncio.open_connection(*ways.to(address, port), ssl=tls.insecure_context())
    except (OSError, TimeoutError):
        return None
    shown: bytes | None = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.close()
    return shown


async def certificates(servers: Iterable[str]) -> dict[str, str]:
    """Return the certificates, in PEM form, that are shown at each ``host:port`` that answers, whoever signed them."""
    asked = [each for each in servers if each]
    pairs = ((host.strip("[]"), int(port)) for host, _, port in (each.rpartition(":") for each in asked))
    found = await asyncio.gather(*(certificate(*pair) for pair in pairs))
    return {each: ssl.DER_cert_to_PEM_cert(der) for each, der in zip(asked, found, strict=True) if der}


@contextlib.asynccontextmanager
async def asking(
    address: str, port: int, context: ssl.SSLContext, path: str, *, method: str, body: bytes
) -> AsyncIterator[asyncio.StreamReader]:
    """Send a call and lend what answers it, as it comes. In HTTP/1.0 the answer has no parts, and ends with its end."""
    reader, writer = await asyncio.open_connection(*ways.to(address, port), ssl=context, limit=_LONGEST_LINE)
    try:
        host = ways.written(address, port)
        head = f"{method} {path} HTTP/1.0\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n\r\n"
        writer.write(head.encode() + body)
        await writer.drain()
        yield reader
    finally:
        writer.close()


class _Received:
    """What http.client takes for a socket."""

    def __init__(self, received: bytes) -> None:
        self._received = received

    def makefile(self, *_: Any) -> io.BytesIO:
        return io.BytesIO(self._received)
