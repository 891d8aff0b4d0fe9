"""Find a connection on which a node answers: to the node itself, or to a Talos endpoint that proxies its calls.

A control plane's apid forwards every call that has the header ``node``, and returns the node's status unchanged. If it
cannot connect to the node, it answers UNAVAILABLE, and repeats that answer for up to 15 s. A worker forwards nothing.
Source: director.go and backend/apid.go in Talos's internal/app/apid/pkg.
"""

import asyncio
import errno
import ssl
from dataclasses import dataclass
from typing import override

from google.protobuf.empty_pb2 import Empty
from grpclib.config import Configuration
from grpclib.events import SendRequest, listen
from grpclib.exceptions import GRPCError
from grpclib.protocol import H2Protocol

from talos_stacks.clients.talos import address_map, tls
from talos_stacks.clients.talos.channel import TRANSPORT_ERRORS, Channel, NoDetails
from talos_stacks.clients.talos.errors import (
    NO_ENDPOINT,
    Code,
    EndpointError,
    ProxiedError,
    TalosError,
    describe_os_error,
)
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceStub

_HEAD_START = 0.5
"""Seconds for which a route is tried before the next one is tried beside it."""
_FALLBACK_TIMEOUT = 2.0
"""Seconds after which a failed direct route waits for no control plane. Linux reports a dead neighbor after three."""
_NO_FORWARDING = "no request forwarding"
_NEEDS_DIRECT_ROUTE = (
    "the machine is in maintenance mode, which needs a direct route, or belongs to another cluster; check its console"
)


@dataclass(eq=False)
class Route:
    """One attempt to reach the node. ``endpoint`` is empty for the direct route."""

    endpoint: str
    channel: Channel
    is_verified: bool = False
    """The endpoint has completed a TLS handshake, so it is up."""
    error: Exception | None = None


class RouteSearch:
    """Tries the routes in order, each with a head start, and keeps the first on which the node answers.

    The stack's endpoints come before the direct route. Without them, the control planes come after it, and count only
    while nothing answers at the node's address.
    """

    def __init__(self, node: str, address: str, port: int, context: ssl.SSLContext) -> None:
        """``node`` is the node's name in messages."""
        self._node, self._address, self._context = node, address, context
        host = address_map.direct_host(address)
        self._own, direct = (address_map.format_host_port(name, port) for name in (address, host))
        self._is_fallback = not address_map.proxies_in_use().talos
        self._was_proxied = address_map.is_proxied(address)
        endpoints = address_map.talos_endpoints(address, port)
        self.direct = Route("", Channel.to(host, port, context, server_name=address))
        self._proxied = [Route(name, self._channel_to(name)) for name in endpoints if name != direct]
        is_direct_first = (self._is_fallback and not self._was_proxied) or direct in endpoints
        self._routes = [self.direct, *self._proxied] if is_direct_first else [*self._proxied, self.direct]

    async def run(self) -> Route:
        """Return a connected route. Raises TalosError, or the error of the direct route."""
        tasks: dict[asyncio.Task[None], Route] = {}
        found = None
        try:
            found = await self._race(tasks)
        finally:
            for task, route in tasks.items():
                if route is not found:
                    task.cancel()
                    route.channel.close()
            if found and found.endpoint:
                address_map.record_proxied(self._address, found.endpoint)
            elif self.direct.channel.accepted:
                address_map.record_direct(self._address)
        if found is None:
            raise self.failure() or self.direct.error or TimeoutError()
        return found

    def failure(self) -> TalosError | None:
        """Return why no route was found so far, or None if the outcome of the direct route says it."""
        if self._is_direct_final:
            return None
        reports = [error for route in self._proxied if isinstance(error := route.error, ProxiedError)]
        if untrusted := [error for error in reports if error.code is Code.UNAUTHENTICATED]:
            return untrusted[0]
        if not self._depends_on_endpoints:
            return None
        if reports:
            return reports[0]
        if self._asking:
            message = f"no response from {self._own} through {self._asking[0]}"
            return ProxiedError(self._node, Code.DEADLINE_EXCEEDED, message)
        causes = "; ".join(f"{route.endpoint or self._own}: {_describe(route.error)}" for route in self._routes)
        return EndpointError(self._node, f"{NO_ENDPOINT} ({causes})")

    async def _race(self, tasks: dict[asyncio.Task[None], Route]) -> Route | None:
        clock, waiting = asyncio.get_running_loop().time, list(self._routes)
        start = clock()
        while True:
            if waiting and not self._is_direct_final:
                route = waiting.pop(0)
                tasks[asyncio.create_task(self._try(route))] = route
            pending = [task for task in tasks if not task.done()]
            if not pending:
                return None
            done, _ = await asyncio.wait(pending, timeout=_HEAD_START, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
                if tasks[task].error is None and not (tasks[task].endpoint and self._is_direct_final):
                    return tasks[task]
            is_late = not self._depends_on_endpoints and clock() - start > _FALLBACK_TIMEOUT
            if self.direct.error and (self._is_direct_final or is_late):
                return None
            is_silent = not (done or waiting or any(tasks[task].channel.accepted for task in pending))
            if is_silent and isinstance(self.failure(), ProxiedError):
                return None

    @property
    def _is_direct_final(self) -> bool:
        """Whether a machine answers at the node's address, and no endpoint can know better."""
        if self._is_fallback and not self._was_proxied:
            return bool(self.direct.channel.accepted) or isinstance(self.direct.error, ConnectionRefusedError)
        return isinstance(self.direct.error, ssl.SSLError) and not self._asking

    @property
    def _asking(self) -> list[str]:
        """The endpoints that are up, and have reported no failure."""
        return [route.endpoint for route in self._proxied if route.is_verified and not route.error]

    @property
    def _depends_on_endpoints(self) -> bool:
        """Whether a failure of the direct route says nothing about the node."""
        if self._was_proxied or not self._is_fallback:
            return True
        return is_unroutable(self.direct.error) and not all(is_unroutable(route.error) for route in self._proxied)

    async def _try(self, route: Route) -> None:
        try:
            if route.endpoint:
                await self._connect_to_endpoint(route)
                route.is_verified = True
                await MachineServiceStub(route.channel).Version(Empty(), metadata={"node": self._address})
            else:
                await route.channel.__connect__()
        except GRPCError as error:
            route.error = self._interpret(route.endpoint, error)
        except TRANSPORT_ERRORS as error:
            route.error = error

    async def _connect_to_endpoint(self, route: Route) -> None:
        """Verify an endpoint by its name or, as it has that name only after an update, as one of the control planes."""
        for address in address_map.proxies_in_use().control_planes:
            try:
                await route.channel.__connect__()
                return
            except ssl.SSLCertVerificationError as error:
                if error.verify_code not in tls.NAME_MISMATCH:
                    raise
            route.channel = self._channel_to(route.endpoint, server_name=address)
        await route.channel.__connect__()

    def _channel_to(self, endpoint: str, server_name: str | None = None) -> Channel:
        return Channel.to(*address_map.split_host_port(endpoint), self._context, server_name=server_name)

    def _interpret(self, endpoint: str, error: GRPCError) -> Exception | None:
        """Return what an endpoint reports about the node, the endpoint's own failure, or None if the node answered."""
        message = error.message or ""
        if error.status is Code.PERMISSION_DENIED and message != _NO_FORWARDING:
            return None
        if error.status is not Code.UNAVAILABLE or "network is unreachable" in message:
            return error
        if "x509: " in message:
            reason = message.partition("x509: ")[2].rstrip('"')
            hint = _NEEDS_DIRECT_ROUTE if "unknown authority" in reason else "check the node's clock and address"
            return ProxiedError(
                self._node, Code.UNAUTHENTICATED, f"{endpoint} cannot verify {self._own}: {reason}", hint=hint
            )
        reason = message.rpartition(": ")[2].rstrip('"')
        message = f"no connection from {endpoint} to {self._own}: {reason}"
        return ProxiedError(self._node, Code.UNAVAILABLE, message, refused=reason == "connection refused")


def is_unroutable(error: Exception | None) -> bool:
    """Return whether a connection failed because this host has no route to the address."""
    return isinstance(error, OSError) and error.errno == errno.ENETUNREACH


def _describe(error: Exception | None) -> str:
    match error:
        case None:
            return "no response"
        case GRPCError():
            return "it is a worker, which does not proxy" if error.message == _NO_FORWARDING else str(error.message)
        case ssl.SSLCertVerificationError():
            return f"certificate verification failed: {error.verify_message}"
        case ConnectionRefusedError():
            return "connection refused"
        case OSError() if error.strerror:
            return describe_os_error(error)
    return "it closed the connection"


_ENDPOINT_TIMEOUT = 2.0  # seconds
_FOR_ENDPOINT = "for-endpoint"
"""Marks a call that is not to be proxied. It is never sent."""


class RoutedChannel(Channel):
    """Connects to the node or to a Talos endpoint, and then tells that endpoint which node the calls are for."""

    def __init__(self, node: str, address: str, port: int, context: ssl.SSLContext, *, may_proxy: bool) -> None:
        """``node`` is the node's name in messages."""
        # A node's certificate always has its own address, and gets a public one only with the next config.
        config = Configuration(ssl_target_name_override=None if address_map.lookup(address, port) else address)
        target = address_map.resolve(address, port)
        super().__init__(*target, ssl=context, status_details_codec=NoDetails(), config=config)
        self._node, self._target, self._context, self._may_proxy = node, (address, port), context, may_proxy
        self.endpoint = ""
        """The endpoint of the latest connection; empty if it was direct."""
        self.search: RouteSearch | None = None
        """The latest search for a route, until one succeeds."""
        listen(self, SendRequest, self._address_call)

    async def is_endpoint_up(self) -> bool:
        """Return whether the endpoint itself still answers on the open connection."""
        if not self.is_connected:
            return False
        try:
            await MachineServiceStub(self).Version(Empty(), timeout=_ENDPOINT_TIMEOUT, metadata={_FOR_ENDPOINT: "yes"})
        except GRPCError:
            return True
        except TRANSPORT_ERRORS:
            return False
        return True

    @override
    async def _create_connection(self) -> H2Protocol:
        if not (self._may_proxy and address_map.talos_endpoints(*self._target)):
            self.endpoint, self.search = "", None
            return await super()._create_connection()
        self.search = search = RouteSearch(self._node, *self._target, self._context)
        try:
            route = await search.run()
        finally:
            self.accepted += search.direct.channel.accepted
        self.endpoint, self.search = route.endpoint, None
        return route.channel.detach()

    @override
    def _protocol_factory(self) -> H2Protocol:
        address_map.record_direct(self._target[0])
        return super()._protocol_factory()

    async def _address_call(self, event: SendRequest) -> None:
        if self.endpoint and not event.metadata.pop(_FOR_ENDPOINT, None):
            event.metadata["node"] = self._target[0]
