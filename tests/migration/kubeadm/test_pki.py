"""The PKI of a kubeadm cluster: what becomes of it, and what is refused, by its file."""

from collections.abc import Callable
from datetime import timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
)
from cryptography.x509.oid import ExtensionOID

from talos_stacks.machinery.importing import RefusedSecrets, import_secrets_yaml
from talos_stacks.machinery.pem import read_key, write_key
from talos_stacks.machinery.pki import client_certificate
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki
from tests.machinery.test_importing import NOW, YEAR, authority
from tests.migration.kubeadm.authorities import TOKEN, pki, public

Files = dict[str, str]


@pytest.fixture(scope="module")
def good() -> Files:
    return pki()


def refusals(files: Files, token: str | None = TOKEN) -> list[str]:
    with pytest.raises(RefusedSecrets) as caught:
        import_pki(files, token)
    said = [f"{each.message}; {each.cure}" for each in caught.value.findings]
    body = [line for text in files.values() for line in text.splitlines() if len(line) > 40]
    assert not any(secret in each for secret in (*body, token or TOKEN) for each in said)
    return said


def test_the_cas_and_keys_stay_and_the_rest_is_made_up(good: Files) -> None:
    made, again = import_pki(good, f"{TOKEN}\n").bundle, import_pki(good, TOKEN).bundle
    assert (made.k8s.crt, made.k8s.key) == (good["ca.crt"], good["ca.key"])
    assert (made.etcd.crt, made.etcd.key) == (good["etcd/ca.crt"], good["etcd/ca.key"])
    assert made.k8s_aggregator.crt == good["front-proxy-ca.crt"]
    assert made.k8s_service_account.key == good["sa.key"] and made.bootstrap_token == TOKEN
    assert made.os != again.os and made.cluster_id != again.cluster_id and made.trustd_token != again.trustd_token
    assert import_secrets_yaml(write_secrets_yaml(made)).bundle == made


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
def test_what_editors_and_openssl_do_to_files_is_undone(good: Files, change: Callable[[str], str]) -> None:
    made = import_pki({name: change(text) for name, text in good.items()}, TOKEN).bundle
    expected = import_pki(good, TOKEN).bundle
    for name in ("k8s", "etcd", "k8s_aggregator", "k8s_service_account"):
        assert getattr(made, name) == getattr(expected, name)


def ca(**options: object) -> Files:
    pair = authority(**options)  # type: ignore[arg-type]
    return {"ca.crt": pair.crt, "ca.key": pair.key}


def encrypted(key: str) -> str:
    form = PrivateFormat.TraditionalOpenSSL
    return read_key(key).private_bytes(Encoding.PEM, form, BestAvailableEncryption(b"x")).decode()


WRONG: dict[str, tuple[Callable[[Files], Files], str]] = {
    "a chain": (
        lambda good: {"ca.crt": good["ca.crt"] + good["etcd/ca.crt"]},
        "ca.crt holds 2 certificates; Talos takes one CA that signed itself, and no chain",
    ),
    "expired yesterday": (
        lambda _: ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1)),
        "ca.crt of CN=kubernetes ended on",
    ),
    "the key of another CA": (
        lambda good: {"ca.key": good["etcd/ca.key"]},
        "ca.crt of CN=kubernetes belongs to another key than the one beside it",
    ),
    "an external CA": (
        lambda _: {"ca.key": ""},
        "ca.key is missing or empty; copy it from /etc/kubernetes/pki of a control plane, or bring it from where an"
        " external CA is kept",
    ),
    "no CA": (lambda _: ca(is_ca=False), "ca.crt of CN=kubernetes is not that of a CA"),
    "an intermediate": (
        lambda _: ca(issuer=ec.generate_private_key(ec.SECP256R1())),
        "ca.crt of CN=kubernetes was signed by another CA",
    ),
    "a weak key": (
        lambda _: ca(key=rsa.generate_private_key(65537, 1024)),
        "ca.key is an RSA key of 1024 bits; 2048 are the least",
    ),
    "an encrypted key": (
        lambda good: {"front-proxy-ca.key": encrypted(good["front-proxy-ca.key"])},
        "front-proxy-ca.key is encrypted with a passphrase; decrypt it",
    ),
    "older signers of tokens": (
        lambda good: {"sa.pub": good["sa.pub"] + public(good["ca.key"])},
        "sa.pub has 2 keys, and Talos takes only tokens signed with sa.key; when no token of the others is in use",
    ),
    "sa.pub of another cluster": (
        lambda good: {"sa.pub": public(good["ca.key"])},
        "sa.pub does not have the public key of sa.key; take both from the same control plane",
    ),
    "a private key as sa.pub": (
        lambda good: {"sa.pub": good["sa.key"]},
        "sa.pub does not have the public key of sa.key",
    ),
    "sa.pub that is cut off": (
        lambda good: {"sa.pub": "-----BEGIN PUBLIC KEY-----\nMIIB\n-----END PUBLIC KEY-----\n"},
        "sa.pub has a public key that cannot be read",
    ),
}


@pytest.mark.parametrize("case", WRONG)
def test_what_cannot_serve_is_refused_by_its_file(good: Files, case: str) -> None:
    change, message = WRONG[case]
    (said,) = refusals({**good, **change(good)})
    assert said.startswith(message)


def test_without_the_ca_of_etcd_no_member_could_join(good: Files) -> None:
    said = refusals({name: text for name, text in good.items() if not name.startswith("etcd/")})
    assert [each.partition(";")[0] for each in said] == [
        "etcd/ca.crt is missing or empty",
        "etcd/ca.key is missing or empty",
    ]
    assert all("an etcd that runs elsewhere is none that Talos can join" in each for each in said)


def test_a_token_has_its_form_and_comes_from_the_cluster(good: Files) -> None:
    (said,) = refusals(good, "ABCDEF.0123456789abcdef")
    assert said.startswith("the bootstrap token is no bootstrap token: six characters, a dot and sixteen more")
    (said,) = refusals(good, "\n")
    assert said.startswith("the bootstrap token is missing; make one on a control plane: `kubeadm token create --ttl 0")


def test_everything_wrong_with_a_folder_is_said_at_once(good: Files) -> None:
    expired = ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1))
    said = refusals({**good, **expired, "ca.key": "", "etcd/ca.key": good["ca.key"], "sa.key": "hello"}, "hunter2")
    assert [each.split(" ")[0] for each in said] == ["ca.key", "sa.key", "the", "etcd/ca.crt", "ca.crt"]
    assert len(refusals({}, "")) == 9


def test_a_ca_that_ends_within_a_year_is_told_with_its_file(good: Files) -> None:
    end = NOW + timedelta(days=20)
    (said,) = import_pki({**good, **ca(end=end)}, TOKEN).warnings
    assert said.message == f"ca.crt ends on {end:%Y-%m-%d}, within a year"


def test_one_ca_for_etcd_and_kubernetes_is_warned_of(good: Files) -> None:
    shared = {**good, "etcd/ca.crt": good["ca.crt"], "etcd/ca.key": good["ca.key"]}
    (said,) = import_pki(shared, TOKEN).warnings
    assert said.message == "etcd/ca.crt is the CA of ca.crt too: each lets in the clients of the other"


def test_a_new_signer_is_written_as_talos_reads_it(good: Files) -> None:
    key = write_key(ec.generate_private_key(ec.SECP384R1()))
    made = import_pki({**good, "sa.key": pkcs8(key), "sa.pub": public(key)}, TOKEN).bundle
    assert made.k8s_service_account.key == key


def test_a_ca_from_before_identifiers_signs_clients(good: Files) -> None:
    made = import_pki(good, TOKEN).bundle
    issuer = x509.load_pem_x509_certificate(made.k8s.crt.encode())
    assert not [each for each in issuer.extensions if each.oid == ExtensionOID.SUBJECT_KEY_IDENTIFIER]
    client = client_certificate(made.k8s, "system:masters", "admin")
    x509.load_pem_x509_certificate(client.crt.encode()).verify_directly_issued_by(issuer)
