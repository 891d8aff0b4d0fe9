"""A gRPC server that gives the recorded answers to one call, with substitutes for what the recording lacks."""

import asyncio
import base64
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache, partial

from google.protobuf.json_format import MessageToDict, ParseDict
from grpclib import GRPCError, Status
from grpclib.server import Server

from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen import resources_pb2
from talos_stacks.simulator.machine.api.dispatch import METHODS
from tests.clients.talos.machines import server_context
from tests.clients.talos.pki import Authority
from tests.contract.calls import ANONYMOUS
from tests.contract.recordings import CLOSED, HANG, UNTRUSTED, Document, find, load, outcome

CONFIGURATION = "version: v1alpha1\nmachine:\n  type: worker\n"
MANIFEST = {"kind": "Service", "spec": {"port": 53}}
_ADDRESS = "127.0.0.1"
_REMOVED = re.compile(r"<(\d+) (?:bytes|characters) removed>")


def content(answer: Document) -> bytes:
    """Return the bytes of a recorded Data message, or as many zeros if they were removed."""
    removed = _REMOVED.fullmatch(answer["bytes"])
    return bytes(int(removed[1])) if removed else base64.b64decode(answer["bytes"])


class Replay:
    """Serves the exchanges of a call, and notes each request that is not the recorded one."""

    def __init__(self, wire: list[Document]) -> None:
        self.pending = list(wire)
        self.unexpected: list[str] = []

    def __mapping__(self):
        return {path: handler._replace(func=partial(self._answer, path)) for path, handler in METHODS.items()}

    async def _answer(self, path, stream):
        request = MessageToDict(await stream.recv_message(), preserving_proto_field_name=True)
        exchange = next((pending for pending in self.pending if pending["method"] == path), None)
        if exchange is None and path.endswith("/ServiceList"):
            await asyncio.Event().wait()  # the client sends it beside an etcd call that is slow, and does not need it
        if exchange is None:
            self.unexpected.append(path)
            raise GRPCError(Status.INTERNAL, "this call is not in the recording")
        self.pending.remove(exchange)
        if _without_payload(request) != _without_payload(exchange.get("request", request)):
            self.unexpected.append(f"{path} {request}")
        for answer in _answers(exchange):
            await stream.send_message(ParseDict(answer, METHODS[path].reply_type(), ignore_unknown_fields=True))
        code = outcome(exchange)
        if code == HANG:
            await asyncio.Event().wait()
        elif code == CLOSED:
            stream._stream._transport.abort()
        elif code != "OK":
            raise GRPCError(Status[code], exchange.get("text"))


@asynccontextmanager
async def replaying(call: Document, timeout: float) -> AsyncIterator[tuple[Client, Replay]]:
    """Serve a recorded call over TLS, and return a client in its role."""
    is_anonymous, first = call["as"] == ANONYMOUS, outcome(call["wire"][0])
    authority = _authority("talos")
    issuer = _authority("maintenance") if first == UNTRUSTED else authority
    needs_certificate = first == CLOSED if is_anonymous else True
    replay = Replay(call["wire"])
    server = Server([replay], status_details_codec=NoDetails())
    await server.start(_ADDRESS, 0, ssl=_context(authority if needs_certificate else None, issuer))
    port = server._server.sockets[0].getsockname()[1]
    try:
        async with Client(_ADDRESS, None if is_anonymous else _credentials(), port=port, timeout=timeout) as client:
            yield client, replay
    finally:
        server.close()
        await server.wait_closed()


_authority = cache(Authority)


@cache
def _context(client_authority, issuer):
    return server_context(client_authority, issuer.server(_ADDRESS))


@cache
def _credentials() -> Credentials:
    pair = _authority("talos").client()
    return Credentials(_authority("talos").pem, pair.crt, pair.key)


def _without_payload(request: Document) -> Document:
    return {key: value for key, value in request.items() if key not in ("data", "bytes")}


def _answers(exchange: Document) -> list[Document]:
    answers = exchange.get("answers", [])
    if answers and exchange["method"].endswith("/Kubeconfig"):
        return load(find("kubeconfig-archive")[-1])["answers"]
    return [_restored(answer) for answer in answers]


def _restored(answer: Document) -> Document:
    if "bytes" in answer:
        return {"bytes": base64.b64encode(content(answer)).decode()}
    resource = answer.get("resource")
    if not resource or not _REMOVED.fullmatch(resource["spec"].get("proto_spec", "")):
        return answer
    if resource["metadata"]["type"].startswith("Manifests."):
        spec = ParseDict({"items": [{"object": MANIFEST}]}, resources_pb2.ManifestSpec())
    elif resource["metadata"]["type"].startswith("VolumeStatuses."):
        spec = resources_pb2.VolumeStatusSpec(phase="MISSING")
    else:
        spec = resources_pb2.MachineConfigSpec(yaml_marshalled=CONFIGURATION.encode())
    return {"resource": {**resource, "spec": {"proto_spec": base64.b64encode(spec.SerializeToString()).decode()}}}
