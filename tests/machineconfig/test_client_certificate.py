"""When a client certificate is renewed, and for how long."""

from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.machineconfig.client_certificate import renew_if_due
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pki import BACKDATED, client_certificate

ISSUED = datetime(2030, 1, 1, 12, tzinfo=UTC)
CA = generate_secrets("v1.6", now=ISSUED).os
YEAR = timedelta(days=365)
OLD = client_certificate(CA, now=ISSUED)


@pytest.mark.parametrize(
    ("days", "renewed"), [(0, False), (240, False), (244, True), (364, True), (366, True), (3000, True)]
)
def test_renews_in_the_last_third_and_after_expiry(days: int, renewed: bool) -> None:
    assert (renew_if_due(OLD.crt, CA.crt, CA.key, ISSUED + timedelta(days=days)) is not None) is renewed


def test_renewed_certificate_lasts_a_year() -> None:
    now = ISSUED + timedelta(days=300)
    successor_pair = renew_if_due(OLD.crt, CA.crt, CA.key, now)
    assert successor_pair is not None and certificate_expiry(successor_pair[0]) == now + YEAR


def test_short_lived_certificate_keeps_its_lifetime() -> None:
    short = client_certificate(CA, now=ISSUED, lifetime=timedelta(days=3) - BACKDATED)
    successor_pair = renew_if_due(short.crt, CA.crt, CA.key, ISSUED + YEAR)
    assert successor_pair is not None and certificate_expiry(successor_pair[0]) == ISSUED + YEAR + timedelta(days=3)


def test_renewal_is_capped_by_the_ca_and_never_shortens() -> None:
    late = client_certificate(CA, now=ISSUED + 9.5 * YEAR, lifetime=timedelta(days=100))
    now = ISSUED + 9.5 * YEAR + timedelta(days=90)
    successor_pair = renew_if_due(late.crt, CA.crt, CA.key, now)
    assert successor_pair is not None and now + timedelta(days=80) < certificate_expiry(
        successor_pair[0]
    ) < certificate_expiry(CA.crt)
    assert renew_if_due(successor_pair[0], CA.crt, CA.key, certificate_expiry(CA.crt) - timedelta(days=5)) is None


def test_invalid_ca_error_does_not_show_the_key() -> None:
    with pytest.raises(ValueError, match="cannot be read") as caught:
        renew_if_due(OLD.crt, CA.crt, "no key", ISSUED + YEAR)
    assert "no key" not in str(caught.value)
    assert renew_if_due(OLD.crt, CA.crt, "no key", ISSUED) is None
