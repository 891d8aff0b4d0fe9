"""A channel to a node that chooses its route anew for each connection."""

import ssl

from google.protobuf.empty_pb2 import Empty
from grpclib.events import SendRequest, listen
from grpclib.exceptions import GRPCError
from grpclib.protocol import H2Protocol

from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.channel import TRANSPORT_ERRORS, Channel, NoDetails
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceStub
from talos_stacks.clients.talos.route_search import RouteSearch

_ENDPOINT_TIMEOUT = 2.0  # seconds
_FOR_ENDPOINT = "for-endpoint"
"""Marks a call that is not to be proxied. It is never sent."""


class RoutedChannel(Channel):
    """Connects to the node or to a Talos endpoint, and then tells that endpoint which node the calls are for."""

    def __init__(self, node: str, address: str, port: int, context: ssl.SSLContext, *, may_proxy: bool) -> None:
        """``node`` is the node's name in messages."""
        super().__init__(*address_map.resolve(address, port), ssl=context, status_details_codec=NoDetails())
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

    def _protocol_factory(self) -> H2Protocol:
        address_map.record_direct(self._target[0])
        return super()._protocol_factory()

    async def _address_call(self, event: SendRequest) -> None:
        if self.endpoint and not event.metadata.pop(_FOR_ENDPOINT, None):
            event.metadata["node"] = self._target[0]
