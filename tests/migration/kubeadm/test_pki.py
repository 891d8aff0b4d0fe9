"""Import of a kubeadm PKI, and the error for each invalid file."""

from collections.abc import Callable
from datetime import timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtensionOID

from talos_stacks.machinery.importing import SecretsImportError, import_secrets_yaml
from talos_stacks.machinery.pem import read_key, write_key
from talos_stacks.machinery.pki import client_certificate
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki
from tests.machinery.samples import NOW, YEAR, make_ca, make_ml_dsa_ca
from tests.migration.kubeadm.fake_pki import TOKEN, pki, public
from tests.migration.kubeadm.invalid_pki import INVALID_PKI, Files, ca

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def good() -> Files:
    return pki()


def import_errors(files: Files, token: str | None = TOKEN) -> list[str]:
    with pytest.raises(SecretsImportError) as caught:
        import_pki(files, token)
    messages = [f"{item.message}; {item.hint}" for item in caught.value.findings]
    body = [line for text in files.values() for line in text.splitlines() if len(line) > 40]
    assert not any(secret in item for secret in (*body, token or TOKEN) for item in messages)
    return messages


def test_cas_are_kept_and_other_secrets_generated(good: Files) -> None:
    bundle, again = import_pki(good, f"{TOKEN}\n").bundle, import_pki(good, TOKEN).bundle
    assert (bundle.k8s.crt, bundle.k8s.key) == (good["ca.crt"], good["ca.key"])
    assert (bundle.etcd.crt, bundle.etcd.key) == (good["etcd/ca.crt"], good["etcd/ca.key"])
    assert bundle.k8s_aggregator.crt == good["front-proxy-ca.crt"]
    assert bundle.k8s_service_account.key == good["sa.key"] and bundle.bootstrap_token == TOKEN
    assert bundle.os != again.os and bundle.cluster_id != again.cluster_id and bundle.trustd_token != again.trustd_token
    assert import_secrets_yaml(write_secrets_yaml(bundle)).bundle == bundle


def pkcs8(key: str) -> str:
    return read_key(key).private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.replace("\n", "\r\n"),
        lambda text: f"subject=CN = kubernetes, O = Caf\udce9\n{text}",
        lambda text: pkcs8(text) if "PRIVATE" in text else text,
        lambda text: f"\ufeff{text}\n\n",
    ],
)
def test_pem_formatting_variants_are_normalized(good: Files, change: Callable[[str], str]) -> None:
    bundle = import_pki({name: change(text) for name, text in good.items()}, TOKEN).bundle
    expected = import_pki(good, TOKEN).bundle
    for name in ("k8s", "etcd", "k8s_aggregator", "k8s_service_account"):
        assert getattr(bundle, name) == getattr(expected, name)


@pytest.mark.parametrize("case", INVALID_PKI)
def test_invalid_file_is_rejected_by_name(good: Files, case: str) -> None:
    change, message = INVALID_PKI[case]
    (message_text,) = import_errors({**good, **change(good)})
    assert message_text.startswith(message)


def test_missing_etcd_ca_is_rejected(good: Files) -> None:
    messages = import_errors({name: text for name, text in good.items() if not name.startswith("etcd/")})
    assert [item.partition(";")[0] for item in messages] == [
        "etcd/ca.crt is missing or empty",
        "etcd/ca.key is missing or empty",
    ]
    assert all("Talos cannot join an external etcd" in item for item in messages)


def test_malformed_or_empty_token_is_rejected(good: Files) -> None:
    (message,) = import_errors(good, "ABCDEF.0123456789abcdef")
    assert message.startswith("the bootstrap token is not a valid bootstrap token: expected 6 characters, a dot and 16")
    (message,) = import_errors(good, "\n")
    assert message.startswith(
        "the bootstrap token is missing; create one on a control plane node: `kubeadm token create"
    )
    assert "--ttl 0" in message


def test_all_pki_errors_are_reported_at_once(good: Files) -> None:
    expired = ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1))
    messages = import_errors(
        {**good, **expired, "ca.key": "", "etcd/ca.key": good["ca.key"], "sa.key": "hello"}, "hunter2"
    )
    assert [item.split(" ")[0] for item in messages] == ["ca.key", "sa.key", "the", "etcd/ca.crt", "ca.crt"]
    assert len(import_errors({}, "")) == 9


def test_ca_expiring_within_a_year_gives_warning(good: Files) -> None:
    end = NOW + timedelta(days=20)
    (warning,) = import_pki({**good, **ca(end=end)}, TOKEN).warnings
    assert warning.message == f"ca.crt expires on {end:%Y-%m-%d}, within a year"


@pytest.mark.parametrize(
    ("name", "hint"),
    [
        ("ca", "`talos-stacks rotate-ca kubernetes`"),
        ("etcd/ca", "`talos-stacks rotate-ca etcd`, which needs Talos v1.15 and that contract"),
        ("front-proxy-ca", "no command replaces this CA"),
    ],
)
def test_warning_about_an_expiring_ca_says_whether_it_can_be_rotated(good: Files, name: str, hint: str) -> None:
    pair = make_ca(end=NOW + timedelta(days=20))
    (warning,) = import_pki({**good, f"{name}.crt": pair.crt, f"{name}.key": pair.key}, TOKEN).warnings
    assert hint in warning.hint


def test_p384_cas_are_imported_and_an_ml_dsa_ca_is_rejected(good: Files) -> None:
    pair = make_ca(ec.generate_private_key(ec.SECP384R1()))
    assert import_pki({**good, "etcd/ca.crt": pair.crt, "etcd/ca.key": pkcs8(pair.key)}, TOKEN).bundle.etcd == pair
    pair = make_ml_dsa_ca()
    (error,) = import_errors({**good, "ca.crt": pair.crt, "ca.key": pair.key})
    assert error.startswith("ca.crt has a post-quantum ML-DSA key") and error.endswith("use an ECDSA or RSA CA")


def test_ca_shared_by_etcd_and_kubernetes_gives_warning(good: Files) -> None:
    shared = {**good, "etcd/ca.crt": good["ca.crt"], "etcd/ca.key": good["ca.key"]}
    (warning,) = import_pki(shared, TOKEN).warnings
    assert warning.message == "etcd/ca.crt is the same CA as ca.crt, so each service trusts the other's clients"


def test_pkcs8_service_account_key_is_converted(good: Files) -> None:
    key = write_key(ec.generate_private_key(ec.SECP384R1()))
    bundle = import_pki({**good, "sa.key": pkcs8(key), "sa.pub": public(key)}, TOKEN).bundle
    assert bundle.k8s_service_account.key == key


def test_ca_without_key_identifier_signs_client_certificates(good: Files) -> None:
    bundle = import_pki(good, TOKEN).bundle
    issuer = x509.load_pem_x509_certificate(bundle.k8s.crt.encode())
    assert not [item for item in issuer.extensions if item.oid == ExtensionOID.SUBJECT_KEY_IDENTIFIER]
    client = client_certificate(bundle.k8s, "system:masters", "admin")
    x509.load_pem_x509_certificate(client.crt.encode()).verify_directly_issued_by(issuer)
