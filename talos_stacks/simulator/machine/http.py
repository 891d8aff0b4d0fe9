"""HTTP/1.1 over TLS on asyncio: etcd's JSON gateway is asked with it, the small API server answers with it.

``h11`` knows the protocol. Here are the sockets, which a killed machine cuts without a word.
"""

import asyncio
import contextlib
import json
import select
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeAlias

import h11

from talos_stacks.clients.talos.address_map import written

_LONGEST = 64 * 1024 * 1024  # bytes of one body
_PIECE = 64 * 1024  # bytes of one read
_TURNS = 3  # of the event loop, from a connection that the system has taken to one that a server counts as its own
_Head: TypeAlias = h11.Request | h11.Response


@dataclass(frozen=True)
class Answer:
    """What a server answered."""

    status: int
    body: bytes = b""
    content_type: str = "application/json"
    headers: Mapping[str, str] = field(default_factory=dict)
    """More of them."""

    @classmethod
    def of(cls, value: object, status: int = 200) -> "Answer":
        """An answer in JSON."""
        return cls(status, json.dumps(value).encode())

    def json(self) -> Any:
        """The body as JSON; raises ValueError when it is none."""
        return json.loads(self.body)


@dataclass(frozen=True)
class Request:
    """What a client asked; ``organizations`` come from its certificate, ``name`` is the certificate's common name."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes = field(default=b"", repr=False)
    name: str = ""
    organizations: tuple[str, ...] = ()


async def ask(host: str, port: int, context: ssl.SSLContext, path: str, **how: Any) -> Answer:
    """Ask once, as ``Client.ask`` does, on a connection of its own."""
    client = Client(context)
    try:
        return await client.ask(host, port, path, **how)
    finally:
        client.close()


class Client:
    """Asks servers, who know it by the certificate of ``context``. Owns its connections.

    One that was answered is kept for the next question: shaking hands costs more than anything else that is done here.
    """

    def __init__(self, context: ssl.SSLContext) -> None:
        """Connect to nobody yet."""
        self._context = context
        self._idle: dict[tuple[str, int, str], list[_Connection]] = {}

    async def ask(
        self,
        host: str,
        port: int,
        path: str,
        *,
        method: str = "GET",
        body: object = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = 5.0,
        known_as: str | None = None,
    ) -> Answer:
        """One exchange within ``timeout`` real seconds; raises OSError or TimeoutError.

        The server's certificate must be for ``known_as``, or else for ``host``.
        """
        data = b"" if body is None else json.dumps(body).encode()
        where = written(host, port)
        fields = {"host": where, "content-length": str(len(data)), **(headers or {})}
        request = h11.Request(method=method, target=path, headers=list(fields.items()))
        idle = self._idle.setdefault((host, port, known_as or host), [])
        async with asyncio.timeout(timeout):
            while idle and not idle[-1].is_open:
                idle.pop().cut()
            connection = idle.pop() if idle else await _Connection.open(host, port, self._context, known_as or host)
            try:
                answer = await connection.exchange(request, data)
            except h11.ProtocolError as error:
                connection.cut()
                raise ConnectionError(f"{where} closed the connection in the middle of an answer") from error
            except BaseException:
                connection.cut()
                raise
        if answer is None:
            connection.cut()
            raise ConnectionError(f"{where} closed the connection before it answered")
        idle.append(connection)
        return answer

    def close(self) -> None:
        """Cut the connections that are kept."""
        for idle in self._idle.values():
            while idle:
                idle.pop().cut()


class _Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._protocol = h11.Connection(h11.CLIENT)

    @classmethod
    async def open(cls, host: str, port: int, context: ssl.SSLContext, known_as: str) -> "_Connection":
        return cls(*await asyncio.open_connection(host, port, ssl=context, server_hostname=known_as))

    @property
    def is_open(self) -> bool:
        """Whether another question can be asked, as far as the other side has said."""
        return self._protocol.our_state is h11.IDLE and not (self._reader.at_eof() or self._writer.is_closing())

    async def exchange(self, request: h11.Request, data: bytes) -> Answer | None:
        """Ask; None where the other side closed instead of answering."""
        _send(self._protocol, self._writer, request, data)
        await self._writer.drain()
        answer, content = await _receive(self._protocol, self._reader)
        if not isinstance(answer, h11.Response):
            return None
        if self._protocol.our_state is self._protocol.their_state is h11.DONE:
            self._protocol.start_next_cycle()
        return Answer(answer.status_code, content)

    def cut(self) -> None:
        self._writer.transport.abort()


def _send(connection: h11.Connection, writer: asyncio.StreamWriter, head: _Head, body: bytes) -> None:
    """Write one whole message."""
    writer.write(b"".join(connection.send(event) or b"" for event in (head, h11.Data(data=body), h11.EndOfMessage())))


async def _receive(connection: h11.Connection, reader: asyncio.StreamReader) -> tuple[_Head | None, bytes]:
    """Read one whole message; None where the other side is done. Raises h11.ProtocolError for what is none."""
    head: _Head | None = None
    body = bytearray()
    while True:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            connection.receive_data(await reader.read(_PIECE))
        elif isinstance(event, h11.Request | h11.Response):
            head = event
        elif isinstance(event, h11.Data):
            body += event.data
            if len(body) > _LONGEST:
                raise h11.RemoteProtocolError("the body is too long", error_status_hint=413)
        elif not isinstance(event, h11.InformationalResponse):  # the end of the message or of the connection
            return head, bytes(body)


class WebServer:
    """Listens on one address and port and answers with ``handler``; owns its connections."""

    def __init__(self, handler: Callable[[Request], Awaitable[Answer]]) -> None:
        """Remember the handler; nothing listens yet."""
        self._handler = handler
        self._servers: list[asyncio.Server] = []
        self._writers: set[asyncio.StreamWriter] = set()
        self._idle: set[asyncio.StreamWriter] = set()
        self._ends = False

    async def listen(self, host: str, port: int, context: ssl.SSLContext) -> asyncio.Server:
        """Listen on one more address; raises OSError when it is taken or not ours."""
        server = await asyncio.start_server(self._serve, host, port, ssl=context)
        self._servers.append(server)
        return server

    def close(self) -> None:
        """Stop listening and cut every connection, as a killed process does."""
        for server in self._servers:
            server.close()
        for writer in list(self._writers):
            writer.transport.abort()
        self._servers.clear()

    async def finish(self, within: float) -> None:
        """Listen no more and answer what was asked, for so many real seconds: as a process does that is told to end."""
        # Python 3.11 waits for open connections only if it was asked to before the close.
        closed = [asyncio.ensure_future(server.wait_closed()) for server in self._servers]
        await asyncio.sleep(0)
        quiet = 0
        while (quiet := 0 if _knocked(self._servers) else quiet + 1) < _TURNS:
            await asyncio.sleep(0)
        self._ends = True
        for server in self._servers:
            server.close()
        for writer in self._idle:
            writer.close()
        if closed:
            await asyncio.wait(closed, timeout=within)
        self.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.add(writer)
        connection = h11.Connection(h11.SERVER)
        with contextlib.suppress(OSError, h11.ProtocolError):
            while request := await _request(connection, reader, writer):
                self._idle.discard(writer)
                answer = await self._handler(request)
                own = {"content-type": answer.content_type, "content-length": str(len(answer.body))}
                headers = [*(own | dict(answer.headers)).items()]
                _send(connection, writer, h11.Response(status_code=answer.status, headers=headers), answer.body)
                await writer.drain()
                if connection.our_state is h11.MUST_CLOSE or self._ends:
                    break
                connection.start_next_cycle()
                self._idle.add(writer)
        self._writers.discard(writer)
        self._idle.discard(writer)
        writer.close()


def _knocked(servers: Sequence[asyncio.Server]) -> bool:
    """Whether anybody waits to be accepted."""
    return bool(select.select([socket for server in servers for socket in server.sockets], [], [], 0)[0])


async def _request(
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
