"""The load balancer in front of the Kubernetes API: TCP from its addresses to the control planes that are ready."""

import asyncio
import contextlib
import itertools
import socket
from collections.abc import Callable, Sequence

from talos_stacks.simulator import loopback
from talos_stacks.simulator.stackfile import API_PORT, StackFile

_CHUNK = 1 << 16
"""Bytes."""


class LoadBalancer:
    """Owns the listeners. The control planes take turns, and one that refuses a connection is passed over."""

    def __init__(
        self, control_planes: Sequence[str], port: int = API_PORT, ready: Callable[[str], bool] = lambda _: True
    ) -> None:
        """Forward to ``port`` of the control planes; nothing listens yet.

        ``ready`` is its health check: whether /readyz of an address says yes. The others are a last resort.
        """
        self._control_planes, self._port, self._ready = tuple(control_planes), port, ready
        self._turn = itertools.count()
        self._servers: list[asyncio.Server] = []
        self._connections: set[asyncio.Task[None]] = set()

    async def listen(self, address: str, port: int) -> None:
        """Take connections at an address; raises OSError where that is not possible."""
        await self.accept_from(loopback.listener(address, port))

    async def accept_from(self, listener: socket.socket) -> None:
        """Take the connections of a socket that listens, in whichever network."""
        self._servers.append(await asyncio.start_server(self._accept, sock=listener))

    def close(self) -> None:
        """Stop, and cut every connection."""
        for server in self._servers:
            server.close()
        for connection in self._connections:
            connection.cancel()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = asyncio.get_running_loop().create_task(self._serve(reader, writer))
        self._connections.add(connection)
        connection.add_done_callback(self._connections.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            behind = await self._connect()
            if behind is None:
                return
            with contextlib.closing(behind[1]):
                ways = [asyncio.ensure_future(way) for way in (_pump(reader, behind[1]), _pump(behind[0], writer))]
                try:
                    await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
                finally:
                    for way in ways:
                        way.cancel()

    def behind(self) -> Sequence[tuple[str, int]]:
        """Return the addresses and ports that take turns now."""
        return [(address, self._port) for address in self._control_planes]

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        servers = self.behind()
        first = next(self._turn) % max(1, len(servers))
        for address, port in sorted([*servers[first:], *servers[:first]], key=lambda each: not self._ready(each[0])):
            with contextlib.suppress(OSError):
                return await asyncio.open_connection(address, port)
        return None


async def balance(stack: StackFile, ready: Callable[[str], bool]) -> LoadBalancer:
    """Put the load balancer of a stack in front of its control planes, where the stack does not make it itself."""
    balancer = LoadBalancer(stack.control_planes, ready=ready)
    there = (address for address in stack.load_balancers if address not in stack.made_load_balancers)
    for address in filter(loopback.answers, there):  # this computer may have no IPv6
        await balancer.listen(address, stack.endpoint_port)
    return balancer


async def _pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError):
        while data := await reader.read(_CHUNK):
            writer.write(data)
            await writer.drain()
