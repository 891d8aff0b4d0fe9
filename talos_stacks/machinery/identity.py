"""Issue short-lived Talos API client certificates for a role, and read certificate validity dates."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256

from talos_stacks.machinery.pki import client_certificate
from talos_stacks.machinery.secrets import KeyPair

ROLES = ("os:admin", "os:operator", "os:reader", "os:etcd:backup")
BACKDATED = timedelta(minutes=5)
"""How far a certificate is backdated, to allow for nodes whose clocks are behind."""


@dataclass(frozen=True)
class ClientIdentity:
    """A client certificate with its private key."""

    pair: KeyPair = field(repr=False)
    serial: str
    """The serial number, in hexadecimal."""
    fingerprint: str
    """The SHA-256 digest of the certificate, in hexadecimal."""
    expires_at: datetime


def certificate_expiry(crt: str) -> datetime:
    """Return when a PEM certificate expires. Raises ValueError if it is invalid."""
    return x509.load_pem_x509_certificate(crt.encode()).not_valid_after_utc


def certificate_start(crt: str) -> datetime:
    """Return when a PEM certificate becomes valid. Raises ValueError if it is invalid."""
    return x509.load_pem_x509_certificate(crt.encode()).not_valid_before_utc


def issue_identity(ca: KeyPair, role: str, lifetime: timedelta, now: datetime | None = None) -> ClientIdentity:
    """Issue a client certificate from the Talos CA. As in Talos, the role is the subject's organization.

    Raises ValueError if the CA is invalid or expires before the certificate would. The message contains no secret.
    """
    moment = (now or datetime.now(UTC)).replace(microsecond=0)
    try:
        ca_expiry = certificate_expiry(ca.crt)
        pair = client_certificate(ca, role, lifetime=BACKDATED + lifetime, now=moment - BACKDATED)
        certificate = x509.load_pem_x509_certificate(pair.crt.encode())
    except ValueError:
        raise ValueError("the Talos CA cannot be parsed") from None
    if certificate.not_valid_after_utc > ca_expiry:
        raise ValueError(f"the Talos CA expires on {ca_expiry:%Y-%m-%d}, before this certificate would")
    return ClientIdentity(
        pair, f"{certificate.serial_number:x}", certificate.fingerprint(SHA256()).hex(), certificate.not_valid_after_utc
    )
