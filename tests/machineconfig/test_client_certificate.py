"""When a client certificate is made anew, and for how long."""

from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.machineconfig.client_certificate import successor
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.identity import end_of
from talos_stacks.machinery.pki import client_certificate

MADE = datetime(2030, 1, 1, 12, tzinfo=UTC)
CA = generate_secrets(now=MADE).os
YEAR = timedelta(days=365)
OLD = client_certificate(CA, now=MADE)


@pytest.mark.parametrize(
    ("days", "renewed"), [(0, False), (240, False), (244, True), (364, True), (366, True), (3000, True)]
)
def test_it_is_made_anew_in_its_last_third_and_at_any_time_after_it(days: int, renewed: bool) -> None:
    assert (successor(OLD.crt, CA.crt, CA.key, MADE + timedelta(days=days)) is not None) is renewed


def test_the_new_one_lasts_a_year() -> None:
    now = MADE + timedelta(days=300)
    made = successor(OLD.crt, CA.crt, CA.key, now)
    assert made is not None and end_of(made[0]) == now + YEAR


def test_one_that_was_to_be_short_stays_so() -> None:
    short = client_certificate(CA, now=MADE, lifetime=timedelta(days=3))
    made = successor(short.crt, CA.crt, CA.key, MADE + YEAR)
    assert made is not None and end_of(made[0]) == MADE + YEAR + timedelta(days=3)


def test_it_ends_with_its_authority_and_is_not_made_for_less_than_there_is() -> None:
    late = client_certificate(CA, now=MADE + 9.5 * YEAR, lifetime=timedelta(days=100))
    now = MADE + 9.5 * YEAR + timedelta(days=90)
    made = successor(late.crt, CA.crt, CA.key, now)
    assert made is not None and now + timedelta(days=80) < end_of(made[0]) < end_of(CA.crt)
    assert successor(made[0], CA.crt, CA.key, end_of(CA.crt) - timedelta(days=5)) is None


def test_what_is_no_authority_is_said_without_its_key() -> None:
    with pytest.raises(ValueError, match="cannot be read") as refused:
        successor(OLD.crt, CA.crt, "no key", MADE + YEAR)
    assert "no key" not in str(refused.value)
    assert successor(OLD.crt, CA.crt, "no key", MADE) is None
