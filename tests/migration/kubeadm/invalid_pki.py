"""PKI folders that an import must reject."""

from collections.abc import Callable
from datetime import timedelta

from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from talos_stacks.machinery.pem import read_key
from tests.machinery.samples import NOW, YEAR, make_ca
from tests.migration.kubeadm.fake_pki import public

Files = dict[str, str]


def ca(**options: object) -> Files:
    pair = make_ca(**options)  # type: ignore[arg-type]
    return {"ca.crt": pair.crt, "ca.key": pair.key}


def encrypted(key: str) -> str:
    form = PrivateFormat.TraditionalOpenSSL
    return read_key(key).private_bytes(Encoding.PEM, form, BestAvailableEncryption(b"x")).decode()


INVALID_PKI: dict[str, tuple[Callable[[Files], Files], str]] = {
    "a chain": (
        lambda good: {"ca.crt": good["ca.crt"] + good["etcd/ca.crt"]},
        "ca.crt contains 2 certificates, but Talos requires one self-signed CA and no chain",
    ),
    "expired yesterday": (
        lambda _: ca(begin=NOW - 2 * YEAR, end=NOW - timedelta(days=1)),
        "ca.crt (CN=kubernetes) expired on",
    ),
    "the key of another CA": (
        lambda good: {"ca.key": good["etcd/ca.key"]},
        "ca.crt (CN=kubernetes) does not match its private key",
    ),
    "an external CA": (
        lambda _: {"ca.key": ""},
        "ca.key is missing or empty; copy it from /etc/kubernetes/pki on a control plane node or from your external CA",
    ),
    "no CA": (lambda _: ca(is_ca=False), "ca.crt (CN=kubernetes) is not a CA certificate"),
    "an intermediate": (
        lambda _: ca(issuer=ec.generate_private_key(ec.SECP256R1())),
        "ca.crt (CN=kubernetes) is an intermediate CA",
    ),
    "a weak key": (
        lambda _: ca(key=rsa.generate_private_key(65537, 1024)),
        "ca.key is a 1024-bit RSA key, and the minimum is 2048",
    ),
    "an encrypted key": (
        lambda good: {"front-proxy-ca.key": encrypted(good["front-proxy-ca.key"])},
        "front-proxy-ca.key is encrypted with a passphrase; decrypt it",
    ),
    "older signers of tokens": (
        lambda good: {"sa.pub": good["sa.pub"] + public(good["ca.key"])},
        "sa.pub has 2 keys, but Talos accepts only tokens signed with sa.key; once no token signed with another key",
    ),
    "sa.pub of another cluster": (
        lambda good: {"sa.pub": public(good["ca.key"])},
        "sa.pub does not contain the public key of sa.key; copy both from the same node",
    ),
    "a private key as sa.pub": (
        lambda good: {"sa.pub": good["sa.key"]},
        "sa.pub does not contain the public key of sa.key",
    ),
    "sa.pub that is cut off": (
        lambda good: {"sa.pub": "-----BEGIN PUBLIC KEY-----\nMIIB\n-----END PUBLIC KEY-----\n"},
        "sa.pub has a public key that cannot be parsed",
    ),
}
