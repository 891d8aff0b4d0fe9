"""Validate a CA before it is imported into a cluster."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.x509.oid import ExtendedKeyUsageOID

from talos_stacks.machinery.pem import read_key
from talos_stacks.machinery.secrets import KeyPair

_SERVER_AND_CLIENT = {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH}
_EXPIRY_WARNING_PERIOD = timedelta(days=365)
"""A CA that expires within this period gets a warning, because a rotation needs planning."""


def ca_problems(pair: KeyPair, now: datetime | None = None) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint for each problem of a CA. The pair is in Talos's PEM format; its key may be empty."""
    moment = now or datetime.now(UTC)
    certificate = x509.load_pem_x509_certificate(pair.crt.encode())
    subject = f"({_subject(certificate)})"
    if pair.key and read_key(pair.key).public_key() != certificate.public_key():
        yield f"{subject} does not match its private key", "use the certificate and key of the same CA"
    if not _is_ca(certificate):
        yield f"{subject} is not a CA certificate", "use the CA's own certificate, not one that the CA issued"
    elif not _allows_server_and_client_auth(certificate):
        message = "does not allow both server and client authentication, which Talos requires"
        yield f"{subject} {message}", "rotate the CA on the source cluster to one without this restriction"
    elif not _has_issued(certificate, certificate):
        yield f"{subject} is an intermediate CA, which Talos does not support", "use the root CA and its key"
    if certificate.not_valid_after_utc <= moment:
        yield (
            f"{subject} expired on {certificate.not_valid_after_utc:%Y-%m-%d}",
            "rotate the CA on the source cluster first",
        )
    elif certificate.not_valid_before_utc > moment:
        start = f"{certificate.not_valid_before_utc:%Y-%m-%d}"
        yield f"{subject} is not valid before {start}", "wait until then, or check this computer's clock"


def upcoming_expiry(pair: KeyPair, now: datetime | None = None) -> datetime | None:
    """Return the expiry time of a CA that expires within a year, otherwise None."""
    moment = now or datetime.now(UTC)
    end = x509.load_pem_x509_certificate(pair.crt.encode()).not_valid_after_utc
    return end if moment < end < moment + _EXPIRY_WARNING_PERIOD else None


def is_same_ca(one: KeyPair, other: KeyPair) -> bool:
    """Return whether two CAs have the same subject and key, even if one of them was renewed."""
    first, second = (x509.load_pem_x509_certificate(pair.crt.encode()) for pair in (one, other))
    return _has_issued(first, second) and _has_issued(second, first)


def describe_ca(certificate: str) -> str:
    """Return the subject and expiry date of a CA certificate, for display."""
    parsed = x509.load_pem_x509_certificate(certificate.encode())
    return f"{_subject(parsed)}, expires {parsed.not_valid_after_utc:%Y-%m-%d}"


def _subject(certificate: x509.Certificate) -> str:
    return certificate.subject.rfc4514_string() or "empty subject"


def _is_ca(certificate: x509.Certificate) -> bool:
    try:
        basic = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value
    except (x509.ExtensionNotFound, ValueError):
        return False
    try:
        can_sign = certificate.extensions.get_extension_for_class(x509.KeyUsage).value.key_cert_sign
    except x509.ExtensionNotFound:
        can_sign = True
    return basic.ca and can_sign


def _allows_server_and_client_auth(certificate: x509.Certificate) -> bool:
    """A CA's extended key usages also restrict the certificates that it issues."""
    try:
        usages = set(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value)
    except x509.ExtensionNotFound:
        return True
    return ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in usages or usages >= _SERVER_AND_CLIENT


def is_issued_by(crt: str, ca_crt: str) -> bool:
    """Return whether a CA has signed a certificate. Both are PEM. Raises ValueError if one is invalid."""
    return _has_issued(x509.load_pem_x509_certificate(ca_crt.encode()), x509.load_pem_x509_certificate(crt.encode()))


def _has_issued(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm):
        return False
    return True
