"""The bootstrap of etcd, made safe to repeat.

The provider calls Bootstrap until it succeeds, also on a cluster that was bootstrapped by a run that died before it
could record that. The relay is between the provider and the machine for this one call: docs/adr/0003.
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
from talos_stacks.clients.talos.polling import Patience, joined, until_met
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.pki import SERVER, issue, named
from talos_stacks.topology import Topology

from .recovery import Recovery

_LOOPBACK = "127.0.0.1"
_NOT_YET = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


class BootstrapRelay:
    """Serves ``machine.MachineService/Bootstrap`` to the provider on the loopback of this process, under mutual TLS.

    It passes the call on to the bootstrap node. An etcd that already exists on any control plane is success. A control
    plane that does not say whether it has one is an error: a bootstrap beside it could split the cluster.
    """

    def __init__(
        self,
        topology: Topology,
        credentials: pulumi.Output[Credentials],
        authority: pulumi.Output[KeyPair],
        recovery: Recovery | None,
    ) -> None:
        """Serve nothing yet; ``authority`` signs the relay's own certificate, which lives as long as the run."""
        self._topology = topology
        self._recovery = recovery
        self._credentials = credentials
        self._authority = authority
        self._patience = Patience(timeout=topology.rollout.timeout, report=pulumi.log.info)

    def endpoint(self) -> pulumi.Output[str]:
        """Return where the provider reaches the relay.

        A preview serves nothing. The value is then unknown, not absent, so that an update plan allows any port.
        """
        endpoint: Any = pulumi.UNKNOWN if pulumi.runtime.is_dry_run() else self._serve()
        return pulumi.Output.from_input(endpoint)

    async def _serve(self) -> str:
        authority = await self._authority.future()
        assert authority is not None  # noqa: S101 - known in an update, like every output of the secrets
        self._server = Server([self], status_details_codec=NoDetails())
        await self._server.start(_LOOPBACK, 0, ssl=_server_context(authority))
        port = self._server._server.sockets[0].getsockname()[1]  # type: ignore[union-attr]
        return f"{_LOOPBACK}:{port}"

    def __mapping__(self) -> dict[str, Handler]:
        """List the one call that is served; grpclib asks for it."""
        handler = Handler(self._answer, Cardinality.UNARY_UNARY, BootstrapRequest, BootstrapResponse)
        return {"/machine.MachineService/Bootstrap": handler}

    async def _answer(self, stream: Stream[BootstrapRequest, BootstrapResponse]) -> None:
        await stream.recv_message()
        try:
            await self._bootstrap()
        except (NotReady, TalosError, CredentialsError, SnapshotError) as error:
            # The provider retries every other code until its time is up.
            raise GRPCError(Code.INVALID_ARGUMENT, str(error)) from None
        await stream.send_message(BootstrapResponse(messages=[Bootstrap()]))

    async def _bootstrap(self) -> None:
        credentials = await self._credentials.future()
        assert credentials is not None  # noqa: S101 - known in an update
        planes, node = self._topology.controlplanes, self._topology.bootstrap
        found = await etcd.existence(planes, credentials, patience=self._patience)
        if found.where:
            pulumi.log.info(f"etcd already exists on {found.where.name}: its bootstrap is recorded, not repeated")
            return
        if found.unknown:
            raise joined(found.unknown)
        if self._recovery:
            await self._recovery.start(node, credentials, self._patience)
            return
        async with Client(str(node.address), credentials, name=node.name) as client:
            await until_met(node, lambda: _attempt(client), self._patience)


async def _attempt(client: Client) -> Unmet | None:
    try:
        await client.bootstrap()
    except TalosError as error:
        if error.code in _NOT_YET:
            return Unmet(error.message, error.cure, "it to be ready for the bootstrap of etcd")
        if error.code is not Code.ALREADY_EXISTS:
            raise
    return None


def _server_context(authority: KeyPair) -> ssl.SSLContext:
    key, begin = ed25519.Ed25519PrivateKey.generate(), datetime.now(UTC) - timedelta(minutes=5)
    own = issue(
        authority, key, named("talos-stacks"), [SERVER], now=begin, lifetime=timedelta(hours=6), hosts=[_LOOPBACK]
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.set_alpn_protocols(["h2"])
    tls.trust(context, authority.crt.encode())
    tls.load_identity(context, own.crt.encode(), own.key.encode())
    return context
