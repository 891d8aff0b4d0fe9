"""Certificates of simulated machines: what Talos issues from the authorities in its configuration."""

import contextlib
import hashlib
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import lru_cache

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.clients.talos.tls import load_identity
from talos_stacks.machinery import KeyPair, pki
from talos_stacks.machinery.pki import issue, named

CURVE = "prime256v1"
"""For handshakes inside the lab. Some systems prefer P-384, which takes fifteen times as long."""
_VALIDITY = timedelta(hours=24)  # as Talos's own short-lived certificates
_SLACK = timedelta(minutes=5)


@dataclass(frozen=True)
class Pair:
    """A certificate and its key, both PEM; the key stays out of ``repr``."""

    crt: bytes
    key: bytes = field(repr=False)


@dataclass(frozen=True)
class Authority:
    """A certificate authority as a configuration holds it: PEM, and no key on a worker."""

    crt: bytes
    key: bytes = field(repr=False, default=b"")

    @property
    def fingerprint(self) -> str:
        """What tells it from others, public: the same wherever its certificate is kept."""
        return hashlib.sha256(b"".join(self.crt.split())).hexdigest()

    def issue(
        self,
        name: str,
        usages: Sequence[x509.ObjectIdentifier],
        *,
        organization: str = "",
        hosts: Sequence[str] = (),
        skew: float = 0.0,
    ) -> Pair:
        """Issue a certificate for ``hosts`` (addresses or names); ``skew`` seconds move the machine's idea of now.

        Raises ValueError when the authority has no key or one that cannot be read.
        """
        if not self.key:
            raise ValueError("this certificate authority has no key")
        begin = datetime.now(UTC) + timedelta(seconds=skew) - _SLACK
        ca, key = KeyPair(self.crt.decode(), self.key.decode()), ec.generate_private_key(ec.SECP256R1())
        made = issue(ca, key, named(organization, name), usages, now=begin, lifetime=_SLACK + _VALIDITY, hosts=hosts)
        return Pair(made.crt.encode(), made.key.encode())


@lru_cache(maxsize=4096)
def issued_by(certificate: bytes, authorities: bytes) -> bool:
    """Return whether one of the CAs signed a certificate; both are PEM."""
    leaf = x509.load_pem_x509_certificate(certificate)
    for authority in x509.load_pem_x509_certificates(authorities):
        with contextlib.suppress(ValueError, TypeError, InvalidSignature):
            leaf.verify_directly_issued_by(authority)
            return True
    return False


def new_authority(organization: str) -> Authority:
    """Make one that nobody knows yet."""
    made = pki.new_authority(ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC), organization)
    return Authority(made.crt.encode(), made.key.encode())


def server_context(pair: Pair, clients: bytes = b"", *, required: bool = False, h2: bool = False) -> ssl.SSLContext:
    """TLS for a listener; ``clients`` are the PEM authorities that client certificates must come from."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_ecdh_curve(CURVE)
    context.num_tickets = 0  # no client resumes a session, and a ticket costs as much as checking a certificate
    if clients:
        context.load_verify_locations(cadata=clients.decode())
        context.verify_mode = ssl.CERT_REQUIRED if required else ssl.CERT_OPTIONAL
    if h2:
        context.set_alpn_protocols(["h2"])
    load_identity(context, pair.crt, pair.key)
    return context


def client_context(authority: bytes, pair: Pair | None = None, *, h2: bool = False) -> ssl.SSLContext:
    """TLS for a call to a server whose certificate ``authority`` (PEM) vouches for."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ecdh_curve(CURVE)
    context.load_verify_locations(cadata=authority.decode())
    if h2:
        context.set_alpn_protocols(["h2"])
    if pair:
        load_identity(context, pair.crt, pair.key)
    return context
