"""The certificates of the Talos API: self-signed in maintenance mode, then issued by the configured OS CA."""

import ssl
from dataclasses import dataclass

from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.apid.roles import IMPERSONATOR
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.pki import CertKeyPair, client_context, new_ca, server_context
from talos_stacks.simulator.machine.routing import can_reach
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import NodeView

_TRUSTD_PORT = 50001


@dataclass(frozen=True)
class Identity:
    """The TLS contexts for serving the API and for proxying to other nodes. A worker has no ``client`` context."""

    server: ssl.SSLContext
    client: ssl.SSLContext | None = None


def maintenance_identity(session: BootContext) -> Identity:
    """Return an identity with a throwaway CA that does not ask for client certificates."""
    hosts = (session.hostname, session.address)
    pair = new_ca("maintenance").issue("maintenance-service.talos.dev", [SERVER_AUTH], hosts=hosts)
    return Identity(server_context(pair, h2=True))


async def configured_identity(session: BootContext) -> Identity:
    """Return the identity of a configured machine. A worker waits for trustd on a control plane node to sign it."""
    settings = session.settings
    if settings.is_control_plane:
        pair = _sign(session, session)
        client = settings.os_ca.issue(session.hostname, [CLIENT_AUTH], organization=IMPERSONATOR)
        return Identity(_server_context(session, pair), client_context(settings.accepted_cas, client, h2=True))
    while (signed := _request_from_trustd(session)) is None:
        await session.clock.sleep(durations.RETRY, at_least=0.1)
    return Identity(_server_context(session, signed))


def _request_from_trustd(session: BootContext) -> CertKeyPair | None:
    for signer in session.control_planes():
        is_reachable = not signer.fault("refuse") and can_reach(session, signer, _TRUSTD_PORT)
        if is_reachable and _trust_each_other(session.settings, signer.settings):
            return _sign(session, signer)
    return None


def _trust_each_other(settings: Settings, signer: Settings) -> bool:
    """Return whether trustd accepts the worker's token, and the worker accepts the CA of trustd's certificate."""
    return signer.token == settings.token and signer.os_ca.crt in settings.accepted_cas


def _sign(session: BootContext, signer: NodeView) -> CertKeyPair:
    hosts = (session.hostname, *session.addresses, "127.0.0.1", "localhost", *session.settings.cert_sans)
    skew = session.fault_value("clock-skew", "seconds")
    return signer.settings.os_ca.issue(session.hostname, [SERVER_AUTH], hosts=tuple(dict.fromkeys(hosts)), skew=skew)


def _server_context(session: BootContext, pair: CertKeyPair) -> ssl.SSLContext:
    return server_context(pair, session.settings.accepted_cas, required=True, h2=True)
