"""Importing existing secrets converts or rejects them, and never shows their values."""

import base64
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import dsa, ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from talos_stacks.machinery import Bundle, KeyPair, generate_secrets
from talos_stacks.machinery.importing import SECRETS_YAML_PATHS, SecretsImportError, import_secrets_yaml
from talos_stacks.machinery.pem import pem_label, read_key, write_key
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.machinery.samples import NOW, YEAR, Signer, make_ca


@pytest.fixture(scope="module")
def bundle() -> Bundle:
    return generate_secrets("v1.6")


def import_errors(bundle: Bundle) -> list[str]:
    text = write_secrets_yaml(bundle)
    with pytest.raises(SecretsImportError) as caught:
        import_secrets_yaml(text)
    messages = [f"{finding.message}; {finding.hint}" for finding in caught.value.findings]
    for value in (bundle.bootstrap_token, bundle.cluster_secret, bundle.k8s.key, bundle.secretbox_encryption_secret):
        assert not value or not any(value in message or value[:40] in message for message in messages)
    return messages


def test_talosctl_secrets_are_imported_unchanged(bundle: Bundle) -> None:
    imported = import_secrets_yaml(write_secrets_yaml(bundle))
    assert imported.bundle == bundle and not imported.is_converted and imported.warnings == ()


INVALID_CAS: dict[str, tuple[Callable[[], KeyPair], str]] = {
    "key of another CA": (
        lambda: KeyPair(make_ca().crt, make_ca().key),
        "certs.k8s.crt (CN=kubernetes) does not match its private key",
    ),
    "expired": (
        lambda: make_ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1)),
        "certs.k8s.crt (CN=kubernetes) expired on",
    ),
    "not yet valid": (
        lambda: make_ca(begin=NOW + timedelta(days=2)),
        "certs.k8s.crt (CN=kubernetes) is not valid before",
    ),
    "not a CA": (lambda: make_ca(is_ca=False), "certs.k8s.crt (CN=kubernetes) is not a CA certificate"),
    "no basic constraints": (lambda: make_ca(is_ca=None), "is not a CA certificate"),
    "cannot sign certificates": (lambda: make_ca(signs=False), "is not a CA certificate"),
    "server auth only": (
        lambda: make_ca(usages=[ExtendedKeyUsageOID.SERVER_AUTH]),
        "certs.k8s.crt (CN=kubernetes) does not allow both server and client authentication",
    ),
    "intermediate": (
        lambda: make_ca(issuer=ec.generate_private_key(ec.SECP256R1())),
        "is an intermediate CA, which Talos does not support",
    ),
    "chain": (
        lambda: replace(one := make_ca(), crt=one.crt + make_ca().crt),
        "contains 2 certificates, but Talos requires one self-signed CA and no chain; keep only the one that matches",
    ),
    "1024-bit RSA": (
        lambda: make_ca(rsa.generate_private_key(65537, 1024)),
        "certs.k8s.key is a 1024-bit RSA key, and the minimum is 2048; replace the key on the source cluster first",
    ),
    "curve that Go does not support": (
        lambda: make_ca(ec.generate_private_key(ec.SECP256K1())),
        "certs.k8s.key uses the curve secp256k1; Talos supports P-256, P-384 and P-521",
    ),
    "encrypted PKCS8 key": (
        lambda: encrypted(make_ca(), PrivateFormat.PKCS8),
        "certs.k8s.key is encrypted with a passphrase; decrypt it",
    ),
    "encrypted traditional key": (
        lambda: encrypted(make_ca(), PrivateFormat.TraditionalOpenSSL),
        "certs.k8s.key is encrypted with a passphrase; decrypt it",
    ),
    "no key": (lambda: replace(make_ca(), key="hello"), "certs.k8s.key contains no PEM private key"),
    "two keys": (
        lambda: replace(one := make_ca(), key=one.key + make_ca().key),
        "certs.k8s.key contains 2 private keys, not one",
    ),
    "DSA key": (lambda: replace(make_ca(), key=dsa_key()), "it is not an RSA, EC or Ed25519 key"),
    "corrupt certificate": (
        lambda: replace(make_ca(), crt="-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"),
        "certs.k8s.crt is not a valid certificate: it cannot be parsed",
    ),
}


def encrypted(pair: KeyPair, form: PrivateFormat) -> KeyPair:
    return replace(
        pair, key=read_key(pair.key).private_bytes(Encoding.PEM, form, BestAvailableEncryption(b"x")).decode()
    )


def dsa_key() -> str:
    key = dsa.generate_private_key(1024)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


@pytest.mark.parametrize("case", INVALID_CAS)
@pytest.mark.filterwarnings("ignore:DSA is deprecated")
def test_unusable_ca_is_rejected_with_its_path(bundle: Bundle, case: str) -> None:
    make, message = INVALID_CAS[case]
    (error,) = import_errors(replace(bundle, k8s=make()))
    assert message in error


def test_unrelated_file_gives_a_single_error() -> None:
    for text in ("", "- a\n", "context: a\n", "machine: {token: hunter2}\ncluster: {id: a}\n"):
        with pytest.raises(SecretsImportError) as caught:
            import_secrets_yaml(text)
        (error,) = caught.value.findings
        assert error.message.startswith("contains no machine secrets: ")


@pytest.mark.parametrize("name", ["etcd", "k8s", "k8s_aggregator", "os"])
def test_every_ca_is_checked_for_expiry(bundle: Bundle, name: str) -> None:
    expired = make_ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1))
    changed = {"etcd": replace(bundle, etcd=expired), "k8s": replace(bundle, k8s=expired)}
    changed |= {"k8s_aggregator": replace(bundle, k8s_aggregator=expired), "os": replace(bundle, os=expired)}
    (error,) = import_errors(changed[name])
    assert error.startswith(f"certs.{name.replace('_', '')}.crt ") and " expired on " in error


@pytest.mark.parametrize(
    "token", ["ABCDEF.0123456789abcdef", "abcdef.0123", "abcdef0123456789abcdef", "abcdef.0123456789abcdef\n"]
)
def test_malformed_bootstrap_token_is_rejected(bundle: Bundle, token: str) -> None:
    (error,) = import_errors(replace(bundle, bootstrap_token=token))
    assert error.startswith(
        "secrets.bootstraptoken is not a valid bootstrap token: expected 6 characters, a dot and 16"
    )


def test_short_encryption_key_or_cluster_secret_is_rejected(bundle: Bundle) -> None:
    short = base64.b64encode(bytes(16)).decode()
    (error,) = import_errors(replace(bundle, secretbox_encryption_secret=short))
    assert error.startswith("secrets.secretboxencryptionsecret must be 32 bytes encoded in base64")
    (error,) = import_errors(replace(bundle, cluster_secret=short))
    assert error.startswith("cluster.secret must be 32 bytes encoded in base64")


def test_secretbox_must_be_the_only_encryption_key(bundle: Bundle) -> None:
    secret = bundle.secretbox_encryption_secret
    (error,) = import_errors(replace(bundle, secretbox_encryption_secret="", aescbc_encryption_secret=secret))
    assert "is the only encryption-at-rest key, but Talos does not write AES-CBC keys" in error
    assert "in a patch: cluster.aescbcEncryptionSecret" in error
    (error,) = import_errors(replace(bundle, aescbc_encryption_secret=secret))
    assert "Talos accepts only one of them" in error
    (error,) = import_errors(replace(bundle, secretbox_encryption_secret=""))
    assert error.startswith("secrets.secretboxencryptionsecret is missing")


def test_ed25519_service_account_key_is_rejected(bundle: Bundle) -> None:
    key = KeyPair("", write_key(ed25519.Ed25519PrivateKey.generate()))
    (error,) = import_errors(replace(bundle, k8s_service_account=key))
    assert error.startswith("certs.k8sserviceaccount.key is an Ed25519 key, which Kubernetes cannot sign tokens with")


def test_all_errors_are_reported_together(bundle: Bundle) -> None:
    errors = import_errors(replace(bundle, k8s=make_ca(is_ca=False), etcd=KeyPair("", ""), bootstrap_token="hunter-2"))
    assert [message.split(" ")[0] for message in errors] == [
        "certs.etcd.crt",
        "certs.etcd.key",
        "secrets.bootstraptoken",
        "certs.k8s.crt",
    ]


@pytest.mark.parametrize(
    "make",
    [
        lambda: rsa.generate_private_key(65537, 2048),
        lambda: ec.generate_private_key(ec.SECP384R1()),
        ed25519.Ed25519PrivateKey.generate,
    ],
)
def test_pkcs8_keys_are_converted(bundle: Bundle, make: Callable[[], Signer]) -> None:
    ca = make_ca(make())
    pkcs8 = read_key(ca.key).private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    assert pem_label(pkcs8) == "PRIVATE KEY"
    imported = import_secrets_yaml(write_secrets_yaml(replace(bundle, k8s=replace(ca, key=pkcs8))))
    assert imported.is_converted and imported.bundle == replace(bundle, k8s=ca)


PARAMETERS = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"


@pytest.mark.parametrize(
    "change",
    [
        lambda pair: replace(pair, crt=f"Certificate:\n    Data:\n        Version: 3 (0x2)\n{pair.crt}"),
        lambda pair: replace(pair, crt=pair.crt.replace("\n", "\r\n")),
        lambda pair: replace(pair, crt=pair.crt.replace("\n", " \n"), key=pair.key.replace("\n", "\t\r\n")),
        lambda pair: replace(pair, crt=f"{pair.crt}\nbag attributes\n"),
        lambda pair: replace(pair, key=PARAMETERS + pair.key),
        lambda pair: replace(pair, key=pair.key.replace("\n", "\r\n")),
        lambda pair: replace(pair, key=f"a word before\n{pair.key}"),
    ],
)
def test_surrounding_text_and_crlf_are_stripped(bundle: Bundle, change: Callable[[KeyPair], KeyPair]) -> None:
    imported = import_secrets_yaml(write_secrets_yaml(replace(bundle, k8s=change(bundle.k8s))))
    assert imported.is_converted and imported.bundle == bundle


def test_explicit_curve_is_converted_to_named_curve(bundle: Bundle) -> None:
    """Go parses only keys with a named curve. This key comes from `openssl ec -param_enc explicit`."""
    imported = import_secrets_yaml(
        write_secrets_yaml(replace(bundle, k8s_service_account=KeyPair("", EXPLICIT_CURVE_KEY)))
    )
    key = imported.bundle.k8s_service_account.key
    assert imported.is_converted and len(key) < len(EXPLICIT_CURVE_KEY)
    assert read_key(key).public_key() == read_key(EXPLICIT_CURVE_KEY).public_key()


_LABEL = "EC PRIVATE KEY"  # Spelled out in the block, it would make `talos-stacks check` reject this repository.
EXPLICIT_CURVE_KEY = f"""-----BEGIN {_LABEL}-----
MIIBaAIBAQQg7P5aQWfILMC/MvgNBSLZbHZpgZn3B18bWnElakA0+NSggfowgfcC
AQEwLAYHKoZIzj0BAQIhAP////8AAAABAAAAAAAAAAAAAAAA////////////////
MFsEIP////8AAAABAAAAAAAAAAAAAAAA///////////////8BCBaxjXYqjqT57Pr
vVV2mIa8ZR0GsMxTsPY7zjw+J9JgSwMVAMSdNgiG5wSTamZ44ROdJreBn36QBEEE
axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpZP40Li/hp/m47n60p8D54W
K84zV2sxXs7LtkBoN79R9QIhAP////8AAAAA//////////+85vqtpxeehPO5ysL8
YyVRAgEBoUQDQgAEtJLCkaHvG1SQk8UrXvVw0Qk36ttFaKMPtjH7YIjkpgNOWvdB
AaMpQmtjpdD1vCFDp3kTVJaqz8Z8XbGlxKj4vA==
-----END {_LABEL}-----
"""


def test_ca_expiring_within_a_year_gets_a_warning(bundle: Bundle) -> None:
    end = NOW + timedelta(days=20)
    (warning,) = import_secrets_yaml(write_secrets_yaml(replace(bundle, etcd=make_ca(end=end)))).warnings
    assert warning.message == f"certs.etcd.crt expires on {end:%Y-%m-%d}, within a year"


@pytest.mark.parametrize("name", ["etcd", "k8s_aggregator"])
def test_shared_ca_gets_a_warning_even_after_renewal(bundle: Bundle, name: str) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    pairs: dict[str, Any] = {"k8s": make_ca(key), name: make_ca(key, end=NOW + 5 * YEAR)}
    (warning,) = import_secrets_yaml(write_secrets_yaml(replace(bundle, **pairs))).warnings
    assert "certs.k8s.crt" in warning.message and SECRETS_YAML_PATHS[f"{name}.crt"] in warning.message


def test_cas_with_same_subject_but_different_keys_are_distinct(bundle: Bundle) -> None:
    pairs: dict[str, Any] = {name: make_ca() for name in ("k8s", "etcd", "os")}
    assert import_secrets_yaml(write_secrets_yaml(replace(bundle, **pairs))).warnings == ()


@pytest.mark.parametrize("name", ["etcd", "k8s", "k8s_aggregator"])
def test_shared_talos_ca_is_rejected(bundle: Bundle, name: str) -> None:
    shared: dict[str, Any] = {name: bundle.os}
    (error,) = import_errors(replace(bundle, **shared))
    assert error.startswith(f"certs.os.crt is the same CA as {SECRETS_YAML_PATHS[f'{name}.crt']},")


def test_sops_encrypted_file_is_recognized(bundle: Bundle) -> None:
    with pytest.raises(SecretsImportError, match="is encrypted with SOPS"):
        import_secrets_yaml("cluster: {id: 'ENC[AES256_GCM,data:x]'}\nsops: {version: 3.9.0}\n")


@pytest.mark.parametrize("text", ["", "[]", "a", "a: [", "---\na: 1\n---\nb: 1\n", "&a [*a]"])
def test_file_without_secrets_is_rejected(text: str) -> None:
    with pytest.raises(SecretsImportError):
        import_secrets_yaml(text)
