"""Generate cluster secrets (CAs, keys and tokens) of the same types as Talos, and issue certificates."""

import base64
import secrets
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from talos_stacks.machinery.contract import contract_of
from talos_stacks.machinery.pem import PrivateKey, read_key, write_key
from talos_stacks.machinery.releases.talos_features import (
    LAST_V1ALPHA1_CONTRACT,
    uses_p384_keys,
    uses_rsa_service_account_key,
)
from talos_stacks.machinery.secrets import Bundle, KeyPair

SERVER_AUTH, CLIENT_AUTH = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
CA_LIFETIME = timedelta(hours=87600)
CLIENT_LIFETIME = timedelta(hours=8760)
BACKDATED = timedelta(minutes=5)
"""How long before its issue a client certificate is valid, because the clock of a node may be behind."""
_LETTERS = "0123456789abcdefghijklmnopqrstuvwxyz"
_RSA_BITS = 4096
_DEFAULT_CONTRACT = str(LAST_V1ALPHA1_CONTRACT)
_CURVE_DIGESTS: Mapping[int, hashes.SHA256 | hashes.SHA384 | hashes.SHA512] = {
    384: hashes.SHA384(),
    521: hashes.SHA512(),
}
"""The digest that Go signs with, by the size of the curve. Other curves and RSA use SHA-256."""


def generate_secrets(talos_version: str = _DEFAULT_CONTRACT, now: datetime | None = None) -> Bundle:
    """Generate new secrets for a version contract. The service account's RSA key can take a few seconds."""
    moment = now or datetime.now(UTC)
    is_legacy = not uses_rsa_service_account_key(contract_of(talos_version))
    service_account: PrivateKey = (
        ec.generate_private_key(ec.SECP256R1()) if is_legacy else rsa.generate_private_key(65537, _RSA_BITS)
    )
    return Bundle(
        cluster_id=base64.urlsafe_b64encode(secrets.token_bytes(32)).decode(),
        cluster_secret=base64.b64encode(secrets.token_bytes(32)).decode(),
        bootstrap_token=new_token(),
        trustd_token=new_token(),
        secretbox_encryption_secret=base64.b64encode(secrets.token_bytes(32)).decode(),
        etcd=generate_etcd_ca(moment, talos_version),
        k8s=generate_kubernetes_ca(moment, talos_version),
        k8s_aggregator=create_ca(_generate_ecdsa_key(talos_version), moment),
        k8s_service_account=KeyPair("", write_key(service_account)),
        os=generate_talos_ca(moment, talos_version),
    )


def generate_talos_ca(now: datetime, contract: str = _DEFAULT_CONTRACT, replaced: KeyPair | None = None) -> KeyPair:
    """Generate a Talos CA. As in talosctl, it keeps the key type of a ``replaced`` CA, unless that is Ed25519."""
    old_key = read_key(replaced.key) if replaced else None
    key: PrivateKey
    if old_key and not isinstance(old_key, ed25519.Ed25519PrivateKey):
        key = _generate_key_like(old_key)
    elif uses_p384_keys(contract_of(contract)):
        key = _generate_ecdsa_key(contract)
    else:
        key = ed25519.Ed25519PrivateKey.generate()
    return create_ca(key, now, organization="talos")


def generate_kubernetes_ca(now: datetime, contract: str = _DEFAULT_CONTRACT) -> KeyPair:
    return create_ca(_generate_ecdsa_key(contract), now, organization="kubernetes")


def generate_etcd_ca(now: datetime, contract: str = _DEFAULT_CONTRACT) -> KeyPair:
    return create_ca(_generate_ecdsa_key(contract), now, organization="etcd")


def _generate_ecdsa_key(contract: str) -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP384R1() if uses_p384_keys(contract_of(contract)) else ec.SECP256R1())


def is_talos_kubernetes_ca(ca: KeyPair) -> bool:
    """Return whether a Kubernetes CA has the subject that Talos gives it. That of kubeadm is ``CN=kubernetes``."""
    return x509.load_pem_x509_certificate(ca.crt.encode()).subject == subject_name(organization="kubernetes")


def new_token() -> str:
    first, second = ("".join(secrets.choice(_LETTERS) for _ in range(length)) for length in (6, 16))
    return f"{first}.{second}"


def subject_name(organization: str = "", common_name: str = "") -> x509.Name:
    parts = ((NameOID.ORGANIZATION_NAME, organization), (NameOID.COMMON_NAME, common_name))
    return x509.Name([x509.NameAttribute(oid, value) for oid, value in parts if value])


def create_ca(key: PrivateKey, now: datetime, organization: str = "") -> KeyPair:
    """Create a self-signed CA. As in Talos, the aggregator CA has no organization and so an empty subject."""
    name = subject_name(organization)
    builder = _builder(key, name, name, now, CA_LIFETIME)
    builder = builder.add_extension(_key_usage(signs_certificates=True), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage([SERVER_AUTH, CLIENT_AUTH]), critical=False)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    builder = builder.add_extension(x509.SubjectKeyIdentifier(secrets.token_bytes(20)), critical=False)
    return KeyPair(_sign(builder, key), write_key(key))


def client_certificate(
    ca: KeyPair,
    organization: str = "os:admin",
    common_name: str = "",
    lifetime: timedelta = CLIENT_LIFETIME,
    now: datetime | None = None,
    *,
    backdated: timedelta = BACKDATED,
) -> KeyPair:
    """Issue a client certificate with a new key of the CA's key type. Raises ValueError if the CA is invalid."""
    subject, key = subject_name(organization, common_name), _generate_key_like(read_key(ca.key))
    start = (now or datetime.now(UTC)) - backdated
    return issue_certificate(ca, key, subject, [CLIENT_AUTH], now=start, lifetime=backdated + lifetime)


def issue_certificate(
    ca: KeyPair,
    key: PrivateKey,
    subject: x509.Name,
    usages: Sequence[x509.ObjectIdentifier],
    *,
    now: datetime,
    lifetime: timedelta,
    hosts: Iterable[str] = (),
) -> KeyPair:
    """Issue a certificate for a key, with ``hosts`` as its SANs. Raises ValueError if the CA is invalid."""
    ca_key, issuer = read_key(ca.key), x509.load_pem_x509_certificate(ca.crt.encode())
    builder = _builder(key, subject, issuer.subject, now, lifetime)
    builder = builder.add_extension(_key_usage(signs_certificates=False), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    if names := [_subject_alt_name(host) for host in hosts]:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    with suppress(x509.ExtensionNotFound):  # CAs from old kubeadm releases have no subject key identifier
        identifier = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        authority = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)
        builder = builder.add_extension(authority, critical=False)
    return KeyPair(_sign(builder, ca_key), write_key(key))


def _subject_alt_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _generate_key_like(key: PrivateKey) -> PrivateKey:
    if isinstance(key, ed25519.Ed25519PrivateKey):
        return ed25519.Ed25519PrivateKey.generate()
    if isinstance(key, rsa.RSAPrivateKey):
        return rsa.generate_private_key(65537, _RSA_BITS)
    return ec.generate_private_key(key.curve)


def _builder(
    key: PrivateKey, subject: x509.Name, issuer: x509.Name, now: datetime, lifetime: timedelta
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now)
        .not_valid_after(now + lifetime)
    )


def _key_usage(signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )


def _sign(builder: x509.CertificateBuilder, key: PrivateKey) -> str:
    algorithm = None
    if not isinstance(key, ed25519.Ed25519PrivateKey):
        algorithm = _CURVE_DIGESTS.get(key.key_size, hashes.SHA256())
    return builder.sign(key, algorithm).public_bytes(Encoding.PEM).decode()
