"""Certificates and TLS contexts of simulated machines, from the CAs in their configurations, and of lab services."""

import contextlib
import hashlib
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.clients.talos.tls import load_identity
from talos_stacks.machinery import KeyPair, pki
from talos_stacks.machinery.pki import SERVER_AUTH, issue_certificate, subject_name

CURVE = "prime256v1"
"""The curve for TLS handshakes in the lab. Some systems prefer P-384, which takes fifteen times as long."""
_VALIDITY = timedelta(hours=24)  # the same as Talos's short-lived certificates
_MAX_NAME = 64  # cryptography rejects a longer common name, which Go accepts
_SLACK = timedelta(minutes=5)


@dataclass(frozen=True)
class CertKeyPair:
    """A certificate and its key, both PEM. The key is excluded from ``repr``."""

    crt: bytes
    key: bytes = field(repr=False)


@dataclass(frozen=True)
class CertificateAuthority:
    """A CA from a configuration, in PEM. Workers do not have the key."""

    crt: bytes
    key: bytes = field(repr=False, default=b"")

    @property
    def fingerprint(self) -> str:
        """A public identifier of the CA that does not depend on whitespace in the PEM."""
        return hashlib.sha256(b"".join(self.crt.split())).hexdigest()

    def issue(
        self,
        name: str,
        usages: Sequence[x509.ObjectIdentifier],
        *,
        organization: str = "",
        hosts: Sequence[str] = (),
        skew: float = 0.0,
    ) -> CertKeyPair:
        """Issue a certificate for ``hosts`` (addresses or names). ``skew`` is the machine's clock offset in seconds.

        Raises ValueError if the CA's key is missing or invalid.
        """
        if not self.key:
            raise ValueError("this certificate authority has no key")
        not_before = datetime.now(UTC) + timedelta(seconds=skew) - _SLACK
        ca, key = KeyPair(self.crt.decode(), self.key.decode()), ec.generate_private_key(ec.SECP256R1())
        subject = subject_name(organization, name[:_MAX_NAME])
        issued = issue_certificate(ca, key, subject, usages, now=not_before, lifetime=_SLACK + _VALIDITY, hosts=hosts)
        return CertKeyPair(issued.crt.encode(), issued.key.encode())


@lru_cache(maxsize=4096)
def issued_by(certificate: bytes, authorities: bytes) -> bool:
    """Return whether one of the CAs signed a certificate; both are PEM."""
    leaf = x509.load_pem_x509_certificate(certificate)
    for authority in x509.load_pem_x509_certificates(authorities):
        with contextlib.suppress(ValueError, TypeError, InvalidSignature):
            leaf.verify_directly_issued_by(authority)
            return True
    return False


def new_ca(organization: str) -> CertificateAuthority:
    generated = pki.create_ca(ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC), organization)
    return CertificateAuthority(generated.crt.encode(), generated.key.encode())


def issue_server_certificate(folder: Path, *hosts: str) -> tuple[Path, Path]:
    """Create a CA and a server certificate for ``hosts``. Return the paths of the CA bundle and the certificate.

    The bundle has the lab's CA, followed by the system's CAs. The certificate file includes its key. The CA's key is
    never written. A lab creates its CA at every start, and trusts it through SSL_CERT_FILE.
    """
    ca = new_ca("talos-stacks lab")
    pair = ca.issue("image factory", [SERVER_AUTH], hosts=hosts)
    server = folder / "factory.pem"
    server.touch(mode=0o600)
    server.write_bytes(pair.key + pair.crt)
    bundle = folder / "ca.pem"
    bundle.write_bytes(ca.crt + _system_bundle())
    return bundle, server


def _system_bundle() -> bytes:
    file = ssl.get_default_verify_paths().cafile
    return Path(file).read_bytes() if file and Path(file).is_file() else b""


def server_context(
    pair: CertKeyPair, clients: bytes = b"", *, required: bool = False, h2: bool = False
) -> ssl.SSLContext:
    """Return a server TLS context. ``clients`` holds the PEM CAs that client certificates are verified against."""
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


def client_context(authority: bytes, pair: CertKeyPair | None = None, *, h2: bool = False) -> ssl.SSLContext:
    """Return a client TLS context that trusts the PEM CAs in ``authority``."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ecdh_curve(CURVE)
    context.load_verify_locations(cadata=authority.decode())
    if h2:
        context.set_alpn_protocols(["h2"])
    if pair:
        load_identity(context, pair.crt, pair.key)
    return context
