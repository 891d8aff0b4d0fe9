"""Make the etcd bootstrap idempotent.

The Talos provider retries Bootstrap until it succeeds, even if an interrupted update has already bootstrapped the
cluster without recording it. The relay sits between the provider and the node for this one call (ADR 3).
"""

import ssl
from datetime import UTC, datetime, timedelta
from typing import Any

import pulumi
from cryptography.hazmat.primitives.asymmetric import ed25519
from grpclib.const import Cardinality, Handler
from grpclib.exceptions import GRPCError
from grpclib.server import Server, Stream

from talos_stacks.clients.talos import Client, Code, Credentials, CredentialsError, NotReady, TalosError, etcd, tls
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.connection import NoDetails
from talos_stacks.clients.talos.gen.machine_pb2 import Bootstrap, BootstrapRequest, BootstrapResponse
from talos_stacks.clients.talos.polling import WaitOptions, combine_errors, poll_until
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.pki import SERVER_AUTH, issue_certificate, subject_name
from talos_stacks.topology import Topology

from .recovery import Recovery

_LOOPBACK = "127.0.0.1"
_RETRYABLE_CODES = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


class BootstrapRelay:
    """A local mutual TLS server that handles the Talos provider's ``machine.MachineService/Bootstrap`` call.

    It forwards the call to the bootstrap node, and succeeds at once if any control plane already has etcd. It fails if
    the etcd state of a control plane is unknown, because a second bootstrap could split the cluster.
    """

    def __init__(
        self,
        topology: Topology,
        credentials: pulumi.Output[Credentials],
        authority: pulumi.Output[KeyPair],
        recovery: Recovery | None,
    ) -> None:
        """``authority`` is the CA that signs the relay's short-lived server certificate."""
        self._topology = topology
        self._recovery = recovery
        self._credentials = credentials
        self._authority = authority
        self._wait_options = WaitOptions(timeout=topology.rollout.timeout, report=pulumi.log.info)

    def endpoint(self) -> pulumi.Output[str]:
        """Start the relay and return its address.

        A preview does not start it. The value is then unknown rather than absent, so an update plan allows any port.
        """
        endpoint: Any = pulumi.UNKNOWN if pulumi.runtime.is_dry_run() else self._serve()
        return pulumi.Output.from_input(endpoint)

    async def _serve(self) -> str:
        authority = await self._authority.future()
        assert authority is not None  # noqa: S101 - the machine secrets are always known in an update
        self._server = Server([self], status_details_codec=NoDetails())
        await self._server.start(_LOOPBACK, 0, ssl=_server_context(authority))
        port = self._server._server.sockets[0].getsockname()[1]  # type: ignore[union-attr]
        return f"{_LOOPBACK}:{port}"

    def __mapping__(self) -> dict[str, Handler]:
        """Return the gRPC handlers, as grpclib requires."""
        handler = Handler(self._handle_bootstrap, Cardinality.UNARY_UNARY, BootstrapRequest, BootstrapResponse)
        return {"/machine.MachineService/Bootstrap": handler}

    async def _handle_bootstrap(self, stream: Stream[BootstrapRequest, BootstrapResponse]) -> None:
        await stream.recv_message()
        try:
            await self._bootstrap()
        except (NotReady, TalosError, CredentialsError, SnapshotError) as error:
            # The provider retries every other status code until it times out.
            raise GRPCError(Code.INVALID_ARGUMENT, str(error)) from None
        await stream.send_message(BootstrapResponse(messages=[Bootstrap()]))

    async def _bootstrap(self) -> None:
        credentials = await self._credentials.future()
        assert credentials is not None  # noqa: S101 - the machine secrets are always known in an update
        control_planes, node = self._topology.controlplanes, self._topology.bootstrap
        existence = await etcd.existence(control_planes, credentials, wait_options=self._wait_options)
        if existence.where:
            pulumi.log.info(
                f"etcd already exists on {existence.where.name}; recording the bootstrap without repeating it"
            )
            return
        if existence.unknown:
            raise combine_errors(existence.unknown)
        if self._recovery:
            await self._recovery.start(node, credentials, self._wait_options)
            return
        async with Client(str(node.address), credentials, name=node.name) as client:
            await poll_until(node, lambda: _try_bootstrap(client), self._wait_options)


async def _try_bootstrap(client: Client) -> Unmet | None:
    try:
        await client.bootstrap()
    except TalosError as error:
        if error.code in _RETRYABLE_CODES:
            return Unmet(error.message, error.hint, "the node to accept the etcd bootstrap")
        if error.code is not Code.ALREADY_EXISTS:
            raise
    return None


def _server_context(authority: KeyPair) -> ssl.SSLContext:
    key, valid_from = ed25519.Ed25519PrivateKey.generate(), datetime.now(UTC) - timedelta(minutes=5)
    certificate = issue_certificate(
        authority,
        key,
        subject_name("talos-stacks"),
        [SERVER_AUTH],
        now=valid_from,
        lifetime=timedelta(hours=6),
        hosts=[_LOOPBACK],
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.set_alpn_protocols(["h2"])
    tls.trust(context, authority.crt.encode())
    tls.load_identity(context, certificate.crt.encode(), certificate.key.encode())
    return context
