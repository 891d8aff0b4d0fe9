"""The client certificates of administrators, made anew from their CA before they end."""

from datetime import UTC, datetime, timedelta

from talos_stacks.machinery.identity import BACKDATED, end_of, start_of
from talos_stacks.machinery.pki import CLIENT_LIFETIME, client_certificate
from talos_stacks.machinery.secrets import KeyPair

TALOS, KUBERNETES = ("os:admin", ""), ("system:masters", "admin")
"""Organization and common name of an administrator."""


def successor(
    crt: str, ca_crt: str, ca_key: str, now: datetime | None = None, subject: tuple[str, str] = TALOS
) -> tuple[str, str] | None:
    """Return a new certificate and its key where less than a third of the old one's time is left.

    All are in PEM form. The new one lasts as long as the old one did, a year at most, and no longer than the CA. None
    where there is no need, and where the CA leaves no time. Raises ValueError, without a secret, for what is no
    certificate or no CA.
    """
    moment, ca = now or datetime.now(UTC), KeyPair(ca_crt, ca_key)
    whole = end_of(crt) - start_of(crt)
    if end_of(crt) - moment > whole / 3:
        return None
    lifetime = min(CLIENT_LIFETIME, whole, end_of(ca.crt) - moment - timedelta(minutes=1))
    if moment + lifetime <= end_of(crt):
        return None
    try:
        made = client_certificate(ca, *subject, lifetime=BACKDATED + lifetime, now=moment - BACKDATED)
    except ValueError:  # its text could hold a part of the key
        raise ValueError("the CA cannot be read") from None
    return made.crt, made.key
