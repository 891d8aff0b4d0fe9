"""Sample CAs and secrets."""

from base64 import b64encode
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, mldsa, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.pem import write_key

NOW = datetime.now(UTC)
YEAR = timedelta(days=365)
Signer = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey


def make_ca(
    key: Signer | None = None,
    issuer: Signer | None = None,
    *,
    begin: datetime = NOW - timedelta(days=1),
    end: datetime = NOW + 10 * YEAR,
    is_ca: bool | None = True,
    signs: bool = True,
    usages: Sequence[x509.ObjectIdentifier] = (),
) -> KeyPair:
    subject_key = key or ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "kubernetes")])
    issuer_name = name if issuer is None else x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "root")])
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(issuer_name).public_key(subject_key.public_key())
    builder = builder.serial_number(7).not_valid_before(begin).not_valid_after(end)
    if is_ca is not None:
        builder = builder.add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
    bits = {"digital_signature": True, "key_cert_sign": signs, "crl_sign": signs}
    others = ("content_commitment", "key_encipherment", "data_encipherment", "key_agreement")
    usage = x509.KeyUsage(**bits, **dict.fromkeys((*others, "encipher_only", "decipher_only"), False))
    builder = builder.add_extension(usage, critical=True)
    if usages:
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    signer = issuer or subject_key
    algorithm = None if isinstance(signer, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    return KeyPair(builder.sign(signer, algorithm).public_bytes(Encoding.PEM).decode(), write_key(subject_key))


def make_ml_dsa_ca() -> KeyPair:
    """Return a CA like that of `talosctl gen secrets --with-pqc`. cryptography signs no certificate with such a key."""

    def der(tag: int, *parts: bytes) -> bytes:
        body = b"".join(parts)
        size = len(body).to_bytes((len(body).bit_length() + 7) // 8)
        return bytes([tag]) + (size if len(body) < 128 else bytes([128 + len(size)]) + size) + body

    key = mldsa.MLDSA65PrivateKey.generate()
    algorithm = der(0x30, der(6, bytes.fromhex("608648016503040312")))
    name = x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, "talos")]).public_bytes()
    validity = der(0x30, *(der(0x17, f"{time:%y%m%d%H%M%SZ}".encode()) for time in (NOW, NOW + 10 * YEAR)))
    public = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    signed = der(0x30, der(0xA0, der(2, b"\2")), der(2, b"\7"), algorithm, name, validity, name, public)
    certificate = x509.load_der_x509_certificate(der(0x30, signed, algorithm, der(3, b"\0", key.sign(signed))))
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return KeyPair(certificate.public_bytes(Encoding.PEM).decode(), private.decode())


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def secrets_yaml(bundle: Bundle) -> dict[str, Any]:
    names = {"etcd": bundle.etcd, "k8s": bundle.k8s, "k8saggregator": bundle.k8s_aggregator, "os": bundle.os}
    certs = {name: {"crt": encoded(pair.crt), "key": encoded(pair.key)} for name, pair in names.items()}
    return {
        "cluster": {"id": bundle.cluster_id, "secret": bundle.cluster_secret},
        "secrets": {
            "bootstraptoken": bundle.bootstrap_token,
            "secretboxencryptionsecret": bundle.secretbox_encryption_secret,
        },
        "trustdinfo": {"token": bundle.trustd_token},
        "certs": {**certs, "k8sserviceaccount": {"key": encoded(bundle.k8s_service_account.key)}},
    }
