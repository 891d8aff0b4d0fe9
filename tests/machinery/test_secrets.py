"""Generating and parsing cluster secrets, and creating client configs from them."""

import ssl
from base64 import b64decode
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from talos_stacks.machinery import (
    Bundle,
    ConfigError,
    KeyPair,
    client_certificate,
    generate_secrets,
    kubeconfig,
    read_secrets_yaml,
    talosconfig,
)
from talos_stacks.machinery.pem import pem_label, read_key
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from tests.machinery.samples import encoded, secrets_yaml


@pytest.fixture(scope="module")
def bundle() -> Bundle:
    return generate_secrets("v1.13.9")


def certificate(text: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(text.encode())


@pytest.mark.parametrize(
    ("name", "kind", "pem", "organization"),
    [
        ("os", ed25519.Ed25519PrivateKey, "ED25519 PRIVATE KEY", "O=talos"),
        ("k8s", ec.EllipticCurvePrivateKey, "EC PRIVATE KEY", "O=kubernetes"),
        ("etcd", ec.EllipticCurvePrivateKey, "EC PRIVATE KEY", "O=etcd"),
        ("k8s_aggregator", ec.EllipticCurvePrivateKey, "EC PRIVATE KEY", ""),
    ],
)
def test_ca_key_types_and_subjects_match_talos(
    bundle: Bundle, name: str, kind: type, pem: str, organization: str
) -> None:
    pair: KeyPair = getattr(bundle, name)
    ca = certificate(pair.crt)
    assert pem_label(pair.key) == pem
    assert isinstance(read_key(pair.key), kind)
    assert read_key(pair.key).public_key() == ca.public_key()
    assert ca.subject.rfc4514_string() == organization
    assert ca.not_valid_after_utc - ca.not_valid_before_utc == timedelta(hours=87600)
    assert ca.extensions.get_extension_for_class(x509.BasicConstraints).value.ca


def test_service_account_key_is_rsa_from_contract_1_7(bundle: Bundle) -> None:
    key = read_key(bundle.k8s_service_account.key)
    assert isinstance(key, rsa.RSAPrivateKey)
    assert key.key_size == 4096
    old = read_key(generate_secrets("v1.6").k8s_service_account.key)
    assert isinstance(old, ec.EllipticCurvePrivateKey)


def test_repr_contains_no_secrets(bundle: Bundle) -> None:
    assert repr(bundle) == f"Bundle(cluster_id={bundle.cluster_id!r})"
    assert repr(bundle.os) == "KeyPair()"


def test_client_certificate_is_admin_and_signed_by_ca(bundle: Bundle) -> None:
    now = datetime(2030, 1, 1, tzinfo=UTC)
    pair = client_certificate(bundle.os, now=now)
    client = certificate(pair.crt)
    client.verify_directly_issued_by(certificate(bundle.os.crt))
    assert client.subject.rfc4514_string() == "O=os:admin"
    assert client.not_valid_before_utc == now - timedelta(minutes=5)
    assert client.not_valid_after_utc == now + timedelta(hours=8760)
    assert pem_label(pair.key) == "ED25519 PRIVATE KEY"


def test_talosconfig_has_cluster_endpoints_and_client(bundle: Bundle) -> None:
    client = client_certificate(bundle.os)
    (config,) = load(talosconfig("demo", bundle.os.crt, client, ["10.0.0.1"], ["10.0.0.2"]))
    assert config["context"] == "demo"
    assert config["contexts"]["demo"] == {
        "endpoints": ["10.0.0.1"],
        "nodes": ["10.0.0.2"],
        "ca": encoded(bundle.os.crt),
        "crt": encoded(client.crt),
        "key": encoded(client.key),
    }


def test_kubeconfig_has_endpoint_and_system_masters_client(bundle: Bundle) -> None:
    (config,) = load(kubeconfig("demo", "https://192.168.1.120:6443", bundle))
    assert config["clusters"][0]["cluster"]["server"] == "https://192.168.1.120:6443"
    client = certificate(b64decode(config["users"][0]["user"]["client-certificate-data"]).decode())
    client.verify_directly_issued_by(certificate(bundle.k8s.crt))
    assert client.subject.rfc4514_string() == "CN=admin,O=system:masters"
    assert config["current-context"] == "admin@demo"


def test_python_ssl_loads_the_talos_ca(bundle: Bundle) -> None:
    ssl.create_default_context(cadata=bundle.os.crt)


def test_secrets_file_round_trips(bundle: Bundle) -> None:
    assert read_secrets_yaml(dump([secrets_yaml(bundle)])) == bundle


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [
        (("cluster", "id"), None, "cluster.id is missing"),
        (("cluster", "secret"), 5, "cluster.secret must be a quoted string"),
        (("secrets", "bootstraptoken"), "", "secrets.bootstraptoken is missing"),
        (("secrets", "secretboxencryptionsecret"), None, "exactly one of secrets.secretboxencryptionsecret"),
        (("secrets", "aescbcencryptionsecret"), "x", "exactly one of secrets.secretboxencryptionsecret"),
        (("trustdinfo",), None, "trustdinfo.token is missing"),
        (("certs", "etcd"), None, "certs.etcd.crt is missing; certs.etcd.key is missing"),
        (("certs", "k8s", "key"), None, "certs.k8s.key is missing"),
        (("certs", "k8s", "crt"), "***", "certs.k8s.crt is not base64"),
        (("certs", "os", "crt"), encoded("text"), "certs.os.crt is not a valid certificate"),
        (
            ("certs", "k8sserviceaccount", "key"),
            encoded("text"),
            "certs.k8sserviceaccount.key is not a valid Talos private key",
        ),
    ],
)
def test_missing_or_invalid_secret_is_reported(bundle: Bundle, path: tuple[str, ...], value: Any, message: str) -> None:
    content = secrets_yaml(bundle)
    part = content
    for key in path[:-1]:
        part = part[key]
    part[path[-1]] = value
    with pytest.raises(ConfigError, match=message):
        read_secrets_yaml(dump([content]))


def test_pem_header_must_name_the_key_type(bundle: Bundle) -> None:
    content = secrets_yaml(bundle)
    key = read_key(bundle.k8s.key)
    untyped = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    content["certs"]["k8s"]["key"] = encoded(untyped)
    with pytest.raises(ConfigError, match="is not a valid Talos private key: its PEM header"):
        read_secrets_yaml(dump([content]))


def test_all_problems_are_reported_together_without_values(bundle: Bundle) -> None:
    content = secrets_yaml(bundle)
    content["certs"] = {"os": {"crt": "c2VjcmV0", "key": "c2VjcmV0"}}
    del content["cluster"]
    with pytest.raises(ConfigError) as caught:
        read_secrets_yaml(dump([content]))
    assert len(caught.value.problems) == 11
    assert "c2VjcmV0" not in str(caught.value)


@pytest.mark.parametrize("text", ["", "[]", "a", "a: [", "---\na: 1\n---\nb: 1\n"])
def test_file_without_secrets_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError):
        read_secrets_yaml(text)
