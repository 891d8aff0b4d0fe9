"""Short-lived Talos API client certificates."""

from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from talos_stacks.machinery import KeyPair, generate_secrets
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.machinery.pki import BACKDATED
from talos_stacks.topology.talos_access import TALOS_ROLES

NOW = datetime(2030, 1, 1, 12, tzinfo=UTC)
CA = generate_secrets("v1.6", now=NOW - timedelta(days=1)).os


@pytest.mark.parametrize("role", TALOS_ROLES)
def test_certificate_has_the_role_as_its_organization(role: str) -> None:
    issued = issue_identity(CA, role, timedelta(hours=8), NOW)
    certificate = x509.load_pem_x509_certificate(issued.pair.crt.encode())
    assert isinstance(certificate.public_key(), Ed25519PublicKey)
    assert [(part.oid, part.value) for part in certificate.subject] == [(NameOID.ORGANIZATION_NAME, role)]
    usage = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert list(usage) == [ExtendedKeyUsageOID.CLIENT_AUTH]
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(CA.crt.encode()))
    assert issued.pair.key.startswith("-----BEGIN ED25519 PRIVATE KEY-----")


def test_certificate_is_backdated_and_has_requested_lifetime() -> None:
    issued = issue_identity(CA, "os:reader", timedelta(hours=8), NOW)
    certificate = x509.load_pem_x509_certificate(issued.pair.crt.encode())
    assert certificate.not_valid_before_utc == NOW - BACKDATED
    assert certificate.not_valid_after_utc == issued.expires_at == NOW + timedelta(hours=8)
    assert int(issued.serial, 16) == certificate.serial_number
    assert len(bytes.fromhex(issued.fingerprint)) == 32


def test_repr_contains_no_private_key() -> None:
    assert "PRIVATE KEY" not in repr(issue_identity(CA, "os:reader", timedelta(hours=8), NOW))


def test_certificate_cannot_outlive_the_ca() -> None:
    with pytest.raises(ValueError, match=r"^the Talos CA expires on 2039-12-29, before this certificate would$"):
        issue_identity(CA, "os:reader", timedelta(days=7), NOW + timedelta(days=3645))


def test_invalid_ca_is_rejected_without_quoting_it() -> None:
    with pytest.raises(ValueError, match=r"^the Talos CA cannot be parsed$"):
        issue_identity(KeyPair(CA.crt, "hunter2"), "os:reader", timedelta(hours=8), NOW)
