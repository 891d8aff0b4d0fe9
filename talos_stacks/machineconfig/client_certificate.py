"""Renew admin client certificates from their CA before they expire."""

from datetime import UTC, datetime, timedelta

from talos_stacks.machinery.clients import certificate_expiry, certificate_start
from talos_stacks.machinery.pki import CLIENT_LIFETIME, client_certificate
from talos_stacks.machinery.secrets import KeyPair

TALOS_ADMIN, KUBERNETES_ADMIN = ("os:admin", ""), ("system:masters", "admin")
"""The organization and common name in an admin certificate."""


def renew_if_due(
    crt: str, ca_crt: str, ca_key: str, now: datetime | None = None, subject: tuple[str, str] = TALOS_ADMIN
) -> tuple[str, str] | None:
    """Return a new certificate and key if less than a third of the old certificate's lifetime remains.

    All values are PEM. The new certificate lasts as long as the old one did, but at most a year and not beyond the CA.
    Returns None if no renewal is due, or if the CA expires too soon for one to help. Raises ValueError, without any
    secret in the message, for an invalid certificate or CA.
    """
    moment, ca = now or datetime.now(UTC), KeyPair(ca_crt, ca_key)
    old_lifetime = certificate_expiry(crt) - certificate_start(crt)
    if certificate_expiry(crt) - moment > old_lifetime / 3:
        return None
    lifetime = min(CLIENT_LIFETIME, old_lifetime, certificate_expiry(ca.crt) - moment - timedelta(minutes=1))
    if moment + lifetime <= certificate_expiry(crt):
        return None
    try:
        renewed = client_certificate(ca, *subject, lifetime=lifetime, now=moment)
    except ValueError:  # the original message could contain part of the key
        raise ValueError("the CA cannot be read") from None
    return renewed.crt, renewed.key
