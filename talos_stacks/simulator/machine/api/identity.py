"""The certificates of the machine API: self-signed in maintenance mode, then from the configuration's authority."""

import ssl
from dataclasses import dataclass
from typing import TYPE_CHECKING

from talos_stacks.machinery.pki import CLIENT, SERVER
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.api.roles import IMPERSONATOR
from talos_stacks.simulator.machine.pki import Pair, client_context, new_authority, server_context
from talos_stacks.simulator.machine.settings import Settings

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session


@dataclass(frozen=True)
class Identity:
    """How the API shows itself, and how it calls other machines: not at all from a worker."""

    server: ssl.SSLContext
    client: ssl.SSLContext | None = None


def maintenance_identity(session: "Session") -> Identity:
    """Nobody vouches for it and nobody is asked for a certificate."""
    hosts = (session.hostname, session.address)
    pair = new_authority("maintenance").issue("maintenance-service.talos.dev", [SERVER], hosts=hosts)
    return Identity(server_context(pair, h2=True))


async def identify(session: "Session") -> Identity:
    """The identity of a configured machine; a worker waits until a control plane signs for it, as trustd does."""
    settings = session.settings
    if settings.is_control_plane:
        pair = _sign(session, session)
        own = settings.os_ca.issue(session.hostname, [CLIENT], organization=IMPERSONATOR)
        return Identity(_server(session, pair), client_context(settings.accepted_cas, own, h2=True))
    while (signed := _ask_trustd(session)) is None:
        await session.machine.world.clock.sleep(durations.RETRY, at_least=0.1)
    return Identity(_server(session, signed))


def _ask_trustd(session: "Session") -> Pair | None:
    for peer in session.machine.world.control_planes(session.settings):
        signer = peer.session
        if signer and not peer.fault("refuse") and _trust_each_other(session.settings, signer.settings):
            return _sign(session, signer)
    return None


def _trust_each_other(settings: Settings, signer: Settings) -> bool:
    """Whether trustd takes the token, and its own certificate is from an authority that the worker accepts."""
    return signer.token == settings.token and signer.os_ca.crt in settings.accepted_cas


def _sign(session: "Session", signer: "Session") -> Pair:
    hosts = (session.hostname, session.address, "127.0.0.1", "localhost", *session.settings.cert_sans)
    skew = session.machine.fault_value("clock-skew", "seconds")
    return signer.settings.os_ca.issue(session.hostname, [SERVER], hosts=tuple(dict.fromkeys(hosts)), skew=skew)


def _server(session: "Session", pair: Pair) -> ssl.SSLContext:
    return server_context(pair, session.settings.accepted_cas, required=True, h2=True)
