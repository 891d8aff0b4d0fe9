"""Bind the gRPC services that the ``.proto`` files declare to grpclib, on the client and on the server."""

from collections.abc import Mapping
from functools import cache
from typing import ClassVar

from google.protobuf.descriptor import ServiceDescriptor
from google.protobuf.message_factory import GetMessageClass
from grpclib.client import Channel, StreamStreamMethod, StreamUnaryMethod, UnaryStreamMethod, UnaryUnaryMethod
from grpclib.const import Cardinality, Handler

_CLIENT_METHODS = {
    Cardinality.UNARY_UNARY: UnaryUnaryMethod,
    Cardinality.UNARY_STREAM: UnaryStreamMethod,
    Cardinality.STREAM_UNARY: StreamUnaryMethod,
    Cardinality.STREAM_STREAM: StreamStreamMethod,
}


@cache
def declared_methods(service: ServiceDescriptor) -> Mapping[str, Handler]:
    """Return a service's methods by path, as handlers without a function."""
    return {
        f"/{service.full_name}/{method.name}": Handler(
            None,
            next(kind for kind in Cardinality if kind.value == (method.client_streaming, method.server_streaming)),
            GetMessageClass(method.input_type),
            GetMessageClass(method.output_type),
        )
        for method in service.methods
    }


class Stub:
    """A client with an attribute for each method of its service."""

    service: ClassVar[ServiceDescriptor]

    def __init__(self, channel: Channel) -> None:
        for path, (_, cardinality, request, reply) in declared_methods(self.service).items():
            setattr(self, path.rpartition("/")[2], _CLIENT_METHODS[cardinality](channel, path, request, reply))


class Servicer:
    """A server for the methods that a subclass defines. grpclib answers the others with UNIMPLEMENTED."""

    service: ClassVar[ServiceDescriptor]

    def __mapping__(self) -> dict[str, Handler]:
        return {
            path: handler._replace(func=function)
            for path, handler in declared_methods(self.service).items()
            if (function := getattr(self, path.rpartition("/")[2], None))
        }
