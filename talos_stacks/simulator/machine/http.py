"""An asyncio client and server for HTTP/1.1 over TLS, used for etcd's JSON gateway and the mini API server.

``h11`` implements the protocol. This module manages the sockets, so that a simulated power loss can abort them.
"""

import asyncio
import contextlib
import json
import select
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import h11

from talos_stacks.clients.talos.address_map import format_host_port

_MAX_REQUEST_BODY = 64 * 1024 * 1024  # bytes; a response may be a whole etcd snapshot
_READ_SIZE = 64 * 1024  # bytes
_ACCEPT_ITERATIONS = 3  # event loop iterations from the kernel accepting a connection until the server tracks it
type _Head = h11.Request | h11.Response

_REASONS = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    405: "MethodNotAllowed",
    409: "AlreadyExists",
    429: "TooManyRequests",
}


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes = b""
    content_type: str = "application/json"
    headers: Mapping[str, str] = field(default_factory=dict)
    """Headers other than the content type and length."""

    @classmethod
    def of(cls, value: object, status: int = 200) -> Response:
        return cls(status, json.dumps(value).encode())

    def json(self) -> Any:
        """Parse the body as JSON. Raises ValueError if it is invalid."""
        return json.loads(self.body)


@dataclass(frozen=True)
class Request:
    """An HTTP request. ``name`` (the common name) and ``organizations`` come from the client certificate."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes = field(default=b"", repr=False)
    name: str = ""
    organizations: tuple[str, ...] = ()

    @property
    def query(self) -> dict[str, str]:
        return dict(parse_qsl(urlsplit(self.path).query))


async def send_request(host: str, port: int, context: ssl.SSLContext, path: str, **options: Any) -> Response:
    """Send one request on a new connection. ``options`` are the keyword arguments of ``Client.request``."""
    with contextlib.closing(Client(context)) as client:
        return await client.request(host, port, path, **options)


class Client:
    """An HTTP client that authenticates with the certificate in ``context``.

    It reuses connections, because a TLS handshake costs more than anything else that it does.
    """

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        self._idle: dict[tuple[str, int, str], list[_Connection]] = {}

    async def request(
        self,
        host: str,
        port: int,
        path: str,
        *,
        method: str = "GET",
        body: object = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = 5.0,
        server_name: str | None = None,
    ) -> Response:
        """Send one request, within ``timeout`` real seconds. Raises OSError or TimeoutError.

        The server's certificate must be valid for ``server_name``, which defaults to ``host``. Unless
        ``headers`` has a content type, the body of a PATCH is a merge patch, and any other is plain JSON.
        """
        data = b"" if body is None else json.dumps(body).encode()
        server_address = format_host_port(host, port)
        fields = {"host": server_address, "content-length": str(len(data))}
        if body is not None:
            fields["content-type"] = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = h11.Request(method=method, target=path, headers=[*{**fields, **(headers or {})}.items()])
        idle = self._idle.setdefault((host, port, server_name or host), [])
        async with asyncio.timeout(timeout):
            while idle and not idle[-1].is_open:
                idle.pop().abort()
            connection = idle.pop() if idle else await _Connection.open(host, port, self._context, server_name or host)
            try:
                response = await connection.exchange(request, data)
            except h11.ProtocolError as error:
                connection.abort()
                raise ConnectionError(f"{server_address} closed the connection in the middle of a response") from error
            except BaseException:
                connection.abort()
                raise
        if response is None:
            connection.abort()
            raise ConnectionError(f"{server_address} closed the connection without a response")
        idle.append(connection)
        return response

    def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop().abort()


class _Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._protocol = h11.Connection(h11.CLIENT)

    @classmethod
    async def open(cls, host: str, port: int, context: ssl.SSLContext, server_name: str) -> _Connection:
        return cls(*await asyncio.open_connection(host, port, ssl=context, server_hostname=server_name))

    @property
    def is_open(self) -> bool:
        """Whether the connection can take another request, as far as is known."""
        return self._protocol.our_state is h11.IDLE and not (self._reader.at_eof() or self._writer.is_closing())

    async def exchange(self, request: h11.Request, data: bytes) -> Response | None:
        """Send a request and return the response, or None if the peer closed the connection instead."""
        _send(self._protocol, self._writer, request, data)
        await self._writer.drain()
        response, content = await _receive(self._protocol, self._reader)
        if not isinstance(response, h11.Response):
            return None
        if self._protocol.our_state is self._protocol.their_state is h11.DONE:
            self._protocol.start_next_cycle()
        return Response(response.status_code, content)

    def abort(self) -> None:
        self._writer.transport.abort()


def _send(connection: h11.Connection, writer: asyncio.StreamWriter, head: _Head, body: bytes) -> None:
    writer.write(b"".join(connection.send(event) or b"" for event in (head, h11.Data(data=body), h11.EndOfMessage())))


async def _receive(connection: h11.Connection, reader: asyncio.StreamReader) -> tuple[_Head | None, bytes]:
    """Read one whole message. The head is None if the peer closed. Raises h11.ProtocolError for invalid HTTP."""
    head: _Head | None = None
    body = bytearray()
    while True:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            connection.receive_data(await reader.read(_READ_SIZE))
        elif isinstance(event, h11.Request | h11.Response):
            head = event
        elif isinstance(event, h11.Data):
            body += event.data
            if isinstance(head, h11.Request) and len(body) > _MAX_REQUEST_BODY:
                raise h11.RemoteProtocolError("the body is too long", error_status_hint=413)
        elif not isinstance(event, h11.InformationalResponse):  # the end of the message or of the connection
            return head, bytes(body)


class HttpServer:
    """An HTTPS server that passes every request to ``handler`` and tracks its connections."""

    def __init__(self, handler: Callable[[Request], Awaitable[Response]]) -> None:
        self._handler = handler
        self._servers: list[asyncio.Server] = []
        self._writers: set[asyncio.StreamWriter] = set()
        self._idle: set[asyncio.StreamWriter] = set()
        self._closing = False

    async def listen(self, host: str, port: int, context: ssl.SSLContext) -> asyncio.Server:
        """Listen on one more address. Raises OSError if the address is in use or not local."""
        server = await asyncio.start_server(self._serve, host, port, ssl=context)
        self._servers.append(server)
        return server

    def close(self) -> None:
        for server in self._servers:
            server.close()
        for writer in list(self._writers):
            writer.transport.abort()
        self._servers.clear()

    async def finish(self, timeout: float) -> None:
        """Shut down gracefully: stop listening, and finish in-flight requests for up to ``timeout`` real seconds."""
        quiet = 0
        while (quiet := 0 if _has_pending_connection(self._servers) else quiet + 1) < _ACCEPT_ITERATIONS:
            await asyncio.sleep(0)
        self._closing = True
        for server in self._servers:
            server.close()
        for writer in self._idle:
            writer.close()
        if closed := [asyncio.ensure_future(server.wait_closed()) for server in self._servers]:
            await asyncio.wait(closed, timeout=timeout)
        self.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.add(writer)
        connection = h11.Connection(h11.SERVER)
        with contextlib.suppress(OSError, h11.ProtocolError):
            while request := await _read_request(connection, reader, writer):
                self._idle.discard(writer)
                response = await self._handler(request)
                content_headers = {"content-type": response.content_type, "content-length": str(len(response.body))}
                headers = [*(content_headers | dict(response.headers)).items()]
                _send(connection, writer, h11.Response(status_code=response.status, headers=headers), response.body)
                await writer.drain()
                if connection.our_state is h11.MUST_CLOSE or self._closing:
                    break
                connection.start_next_cycle()
                self._idle.add(writer)
        self._writers.discard(writer)
        self._idle.discard(writer)
        writer.close()


def _has_pending_connection(servers: Sequence[asyncio.Server]) -> bool:
    poll = select.poll()  # select() rejects descriptors above 1023, and a large lab has more
    for server in servers:
        for socket in server.sockets:
            poll.register(socket, select.POLLIN)
    return bool(poll.poll(0))


async def _read_request(
    connection: h11.Connection, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> Request | None:
    head, body = await _receive(connection, reader)
    if not isinstance(head, h11.Request):
        return None
    names = _subject(writer.get_extra_info("peercert"))
    return Request(
        head.method.decode(),
        head.target.decode(),
        {key.decode("latin-1"): value.decode("latin-1") for key, value in head.headers},
        body,
        "".join(names.get("commonName", [])),
        tuple(names.get("organizationName", [])),
    )


def _subject(certificate: Mapping[str, Any] | None) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for part in (certificate or {}).get("subject", ()):
        for key, value in part:
            names.setdefault(key, []).append(value)
    return names


def failure(code: int, message: str, **fields: object) -> Response:
    """Return a response with a Status of Kubernetes."""
    body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "code": code}
    return Response.of({**body, "reason": _REASONS.get(code, "InternalError"), **fields}, code)
