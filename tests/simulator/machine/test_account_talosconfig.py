"""The talosconfig that simulated Talos issues for a ServiceAccount, and when it is replaced."""

import base64
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from cryptography import x509

from talos_stacks.machinery.pki import generate_talos_ca
from talos_stacks.simulator.machine.controllers.service_accounts import is_current, issue
from talos_stacks.simulator.machine.pki import CertificateAuthority

NOW = datetime(2026, 1, 1, tzinfo=UTC)
CA, OTHER_CA = (CertificateAuthority(ca.crt.encode(), ca.key.encode()) for ca in map(generate_talos_ca, (NOW, NOW)))
ROLES = ["os:reader", "os:etcd:backup"]
ISSUED = issue(CA, ROLES, NOW)


def test_talosconfig_names_the_service_and_lasts_six_hours():
    context = yaml.safe_load(ISSUED)["contexts"]["default"]
    assert context.keys() == {"endpoints", "ca", "crt", "key"} and context["endpoints"] == ["talos.default"]
    certificate = x509.load_pem_x509_certificate(base64.b64decode(context["crt"]))
    assert [name.value for name in certificate.subject] == sorted(ROLES)
    assert (certificate.not_valid_before_utc, certificate.not_valid_after_utc) == (NOW, NOW + timedelta(hours=6))


@pytest.mark.parametrize(("minutes", "expected"), [(-1, False), (0, True), (299, True), (301, False)])
def test_talosconfig_is_renewed_in_its_last_hour(minutes, expected):
    assert is_current(ISSUED, CA, ROLES, NOW + timedelta(minutes=minutes)) is expected


def test_other_ca_or_roles_replace_the_talosconfig():
    assert not is_current(ISSUED, OTHER_CA, ROLES, NOW)
    assert not is_current(ISSUED, CA, ROLES[:1], NOW)


@pytest.mark.parametrize("text", [b"", b"{", b"context: a", ISSUED.replace(b"talos.default", b"elsewhere")])
def test_edited_talosconfig_is_replaced(text):
    assert not is_current(text, CA, ROLES, NOW)
