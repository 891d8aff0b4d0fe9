"""A local mutual TLS server that takes the Talos provider's calls.

The provider first connects without verification or a client certificate, and stays on that connection if it gets an
answer (``talosClientOp`` in its pkg/talos/util.go). The relay rejects that attempt, as a configured node does.
"""

import io
import ssl
import tarfile
import traceback
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, TypeVar

import pulumi
from cryptography.hazmat.primitives.asymmetric import ed25519
from google.protobuf.empty_pb2 import Empty
from grpclib.const import Cardinality, Handler
from grpclib.exceptions import GRPCError
from grpclib.server import Server, Stream

from talos_stacks.clients.talos import ApplyMode, Client, Code, Credentials, CredentialsError, NotReady, TalosError, tls
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.clients.talos.gen.machine_pb2 import (
    ApplyConfiguration,
    ApplyConfigurationRequest,
    ApplyConfigurationResponse,
    Bootstrap,
    BootstrapRequest,
    BootstrapResponse,
)
from talos_stacks.core.concurrency import Once
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.pki import SERVER_AUTH, issue_certificate, subject_name
from talos_stacks.topology import Node, Topology

from .apply import apply_config
from .bootstrap import bootstrap_once
from .calls import ProviderCalls, StoppedError, retry
from .recovery import Recovery
from .shutdown import close_before_exit
from .trust import NodeTrust

T = TypeVar("T")

_LOOPBACK = "127.0.0.1"
_FINAL = Code.INVALID_ARGUMENT
"""The provider retries every other status code until it times out."""
_KUBECONFIG_TIMEOUT = 60.0
"""Seconds for a Kubeconfig call. With an RSA CA, Talos generates an RSA 4096 key for each."""


class Relay:
    """Serves ApplyConfiguration, Bootstrap and Kubeconfig to a client with the role os:admin."""

    def __init__(
        self,
        topology: Topology,
        credentials: pulumi.Output[Credentials],
        authority: pulumi.Output[KeyPair],
        trust: NodeTrust,
        recovery: Recovery | None,
    ) -> None:
        """``authority`` is the CA that signs the relay's server certificate, whose key exists only in memory."""
        self._topology = topology
        self._credentials = credentials
        self._authority = authority
        self._trust = trust
        self._recovery = recovery
        self._nodes: dict[str, Node] = {}
        self.calls = ProviderCalls()
        self.address = Once(self._serve)
        """Starts the relay on first use, and returns its address."""

    def add_node(self, address: str, node: Node) -> None:
        """Accept calls for a node. ``address`` is the ``node`` input of its resources, as the platform spells it."""
        self._nodes[address] = node

    async def _serve(self) -> str:
        authority = await self._authority.future()
        assert authority is not None  # noqa: S101 - the machine secrets are always known in an update
        self._server = Server([self], status_details_codec=NoDetails())
        await self._server.start(_LOOPBACK, 0, ssl=_server_context(authority))
        port = self._server._server.sockets[0].getsockname()[1]  # type: ignore[union-attr]
        close_before_exit(self._close)
        return f"{_LOOPBACK}:{port}"

    async def _close(self) -> None:
        await self.calls.stop()
        self._server.close()

    def __mapping__(self) -> dict[str, Handler]:
        """Return the gRPC handlers, as grpclib requires."""
        unary = Cardinality.UNARY_UNARY
        handlers = {
            "ApplyConfiguration": Handler(self._apply, unary, ApplyConfigurationRequest, ApplyConfigurationResponse),
            "Bootstrap": Handler(self._bootstrap, unary, BootstrapRequest, BootstrapResponse),
            "Kubeconfig": Handler(self._kubeconfig, Cardinality.UNARY_STREAM, Empty, Data),
        }
        return {f"/machine.MachineService/{name}": handler for name, handler in handlers.items()}

    async def _apply(self, stream: Stream[ApplyConfigurationRequest, ApplyConfigurationResponse]) -> None:
        request, credentials = await self._receive(stream)
        node = self._target(stream)
        attempt = partial(apply_config, node, request.data.decode(), ApplyMode(request.mode), credentials, self._trust)
        await self._run(stream, partial(retry, node, attempt, "the node to accept its config"))
        await stream.send_message(ApplyConfigurationResponse(messages=[ApplyConfiguration()]))

    async def _bootstrap(self, stream: Stream[BootstrapRequest, BootstrapResponse]) -> None:
        _, credentials = await self._receive(stream)
        await self._run(stream, lambda _: bootstrap_once(self._topology, credentials, self._recovery))
        await stream.send_message(BootstrapResponse(messages=[Bootstrap()]))

    async def _kubeconfig(self, stream: Stream[Empty, Data]) -> None:
        _, credentials = await self._receive(stream)
        node = self._target(stream)
        attempt = partial(_fetch_kubeconfig, node, credentials)
        kubeconfig = await self._run(stream, partial(retry, node, attempt, "the kubeconfig"))
        await stream.send_message(Data(bytes=_archive(kubeconfig.encode())))

    async def _receive(self, stream: Stream[Any, Any]) -> tuple[Any, Credentials]:
        """Authorize a call, and return its request and the credentials."""
        # The CA also signs the certificates of lesser roles, and the relay acts as os:admin.
        subject = ((stream.peer and stream.peer.cert()) or {}).get("subject", ())
        if not any(("organizationName", "os:admin") in names for names in subject):
            raise GRPCError(Code.PERMISSION_DENIED, "not authorized")
        credentials = await self._credentials.future()
        assert credentials is not None  # noqa: S101 - the machine secrets are always known in an update
        return await stream.recv_message(), credentials

    async def _run(self, stream: Stream[Any, Any], work: Callable[[float], Awaitable[T]]) -> T:
        """Do the work of a call, and turn any failure into a final answer without secrets."""
        try:
            return await self.calls.run(_address(stream), stream.peer._transport, work)
        except (TalosError, NotReady, CredentialsError, SnapshotError, StoppedError) as error:
            raise GRPCError(_FINAL, str(error)) from None
        except Exception as error:  # its text could quote the config
            frame = traceback.extract_tb(error.__traceback__)[-1]
            cause = f"{type(error).__name__} at {frame.filename}:{frame.lineno}"
            raise GRPCError(_FINAL, f"{_address(stream)}: unexpected {cause}; run `up` again to resume") from None

    def _target(self, stream: Stream[Any, Any]) -> Node:
        address = _address(stream)
        if address not in self._nodes:
            raise GRPCError(_FINAL, f"{address} is not a node that this update changes")
        return self._nodes[address]


def _address(stream: Stream[Any, Any]) -> str:
    """Return the address of the node that a call is for. Talos's client has two headers for it."""
    return str(stream.metadata and (stream.metadata.get("node") or stream.metadata.get("nodes")))


async def _fetch_kubeconfig(node: Node, credentials: Credentials) -> str:
    async with Client(str(node.address), credentials, name=node.name, timeout=_KUBECONFIG_TIMEOUT) as client:
        return await client.kubeconfig()


def _archive(kubeconfig: bytes) -> bytes:
    """Pack a kubeconfig as Talos sends it."""
    buffer, member = io.BytesIO(), tarfile.TarInfo("kubeconfig")
    member.size = len(kubeconfig)
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        tar.addfile(member, io.BytesIO(kubeconfig))
    return buffer.getvalue()


def _server_context(authority: KeyPair) -> ssl.SSLContext:
    key, valid_from = ed25519.Ed25519PrivateKey.generate(), datetime.now(UTC) - timedelta(minutes=5)
    certificate = issue_certificate(
        authority,
        key,
        subject_name("talos-stacks"),
        [SERVER_AUTH],
        now=valid_from,
        lifetime=timedelta(days=30),  # must outlast the slowest rollout
        hosts=[_LOOPBACK],
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.set_alpn_protocols(["h2"])
    tls.trust(context, authority.crt.encode())
    tls.load_identity(context, certificate.crt.encode(), certificate.key.encode())
    return context
