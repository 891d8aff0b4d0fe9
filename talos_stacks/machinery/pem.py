"""Read and write Talos's PEM format, whose header names the key type, and convert PEM from other tools to it."""

import base64
import hashlib
import re
from collections.abc import Iterable
from functools import lru_cache

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
    load_pem_public_key,
)

PrivateKey = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey
_KINDS: dict[str, type] = {
    "RSA PRIVATE KEY": rsa.RSAPrivateKey,
    "EC PRIVATE KEY": ec.EllipticCurvePrivateKey,
    "ED25519 PRIVATE KEY": ed25519.Ed25519PrivateKey,
}
_CURVES = (ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
_MIN_RSA_BITS = 2048
_ROTATE_HINT = "replace the key on the source cluster first"
_ML_DSA = frozenset(x509.ObjectIdentifier(f"2.16.840.1.101.3.4.3.{number}") for number in (17, 18, 19))
"""ML-DSA-44, ML-DSA-65 and ML-DSA-87, from RFC 9881."""
ML_DSA_PROBLEM = "has a post-quantum ML-DSA key, which the Talos provider for Pulumi cannot use"
ML_DSA_HINT = "change the Talos CA to ECDSA with `talosctl rotate-ca --with-pqc=false --dry-run=false`"
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----\n.*?\n-----END \1-----", re.DOTALL)


class PemError(ValueError):
    """A PEM value that cannot be imported, with a hint. The message is phrased to follow the name of the file."""

    def __init__(self, message: str, hint: str = "use the original, unmodified PEM file") -> None:
        super().__init__(message)
        self.hint = hint


def pem_label(text: str) -> str:
    """Return the label after BEGIN on the first line, or an empty string."""
    first = text.strip().split("\n", 1)[0].strip()
    return first[11:-5] if first.startswith("-----BEGIN ") and first.endswith("-----") else ""


def read_key(text: str) -> PrivateKey:
    """Parse a PEM private key. Raises ValueError if Talos would not accept it."""
    kind = pem_label(text)
    if kind not in _KINDS:
        raise ValueError("its PEM header must be RSA, EC or ED25519 PRIVATE KEY")
    key = _load_key(text)
    if not isinstance(key, _KINDS[kind]):
        raise ValueError("its type does not match its PEM header")
    return key


def write_key(key: PrivateKey) -> str:
    """Serialize a private key as Talos does: PKCS#1, SEC 1, or PKCS#8 with an Ed25519 header."""
    if isinstance(key, ed25519.Ed25519PrivateKey):
        text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        return text.replace("PRIVATE KEY", "ED25519 PRIVATE KEY")
    return key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()).decode()


def key_problem(text: str, *, typed: bool = True) -> str:
    """Return the problem with a private key, or an empty string. ``typed`` requires the key type in the header."""
    try:
        read_key(text) if typed or pem_label(text) != "PRIVATE KEY" else _load_key(text)
    except ValueError as error:
        return f"is not a valid Talos private key: {error}"
    return ""


def certificate_problem(text: str) -> str:
    """Return the problem with a certificate, or an empty string."""
    if pem_label(text) != "CERTIFICATE":
        return "is not a valid certificate: its PEM header must be CERTIFICATE"
    try:
        x509.load_pem_x509_certificate(text.encode(errors="surrogateescape"))
    except ValueError:
        return "is not a valid certificate: it cannot be parsed"
    return ""


def is_ml_dsa(certificate: str) -> bool:
    """Return whether a text is a PEM certificate for an ML-DSA key."""
    try:
        parsed = x509.load_pem_x509_certificate(certificate.encode(errors="surrogateescape"))
    except ValueError:
        return False
    return parsed.public_key_algorithm_oid in _ML_DSA


def fingerprint(certificates: Iterable[str]) -> str:
    """Return the digest by which Talos names a set of PEM certificates. Raises ValueError if one is not base64.

    It is the SHA-256 of their distinct SHA-256 digests in ascending order. Source: pkg/machinery/pemutils.
    """
    bodies = ("".join(block.splitlines()[1:-1]) for text in certificates for block in _blocks(text))
    digests = {hashlib.sha256(base64.b64decode(body)).digest() for body in bodies}
    return hashlib.sha256(b"".join(sorted(digests))).hexdigest()


def blocks_problem(text: str, kind: str = "") -> str:
    """Return a problem unless the text has PEM blocks, all labeled ``kind`` if that is given."""
    kinds = {pem_label(block) for block in _blocks(text) if _is_base64(block)}
    if not kinds:
        return "contains no PEM data"
    return f"contains PEM blocks other than {kind}" if kind and kinds != {kind} else ""


def convert_key(text: str) -> str:
    """Convert a private key from openssl or kubeadm to Talos's format. A key in that format is returned unchanged.

    Accepts PKCS#8, explicit curve parameters, surrounding text and EC PARAMETERS blocks, and Windows line endings.
    Raises PemError for a key that is encrypted, too short, or of an unsupported type or curve.
    """
    blocks = [block for block in _blocks(text) if pem_label(block) != "EC PARAMETERS"]
    keys = [block for block in blocks if pem_label(block).endswith("PRIVATE KEY")]
    if len(keys) != 1:
        raise PemError(f"contains {len(keys)} private keys, not one" if keys else "contains no PEM private key")
    if "ENCRYPTED" in keys[0]:
        raise PemError("is encrypted with a passphrase", "decrypt it")
    try:
        key = _load_key(keys[0])
    except ValueError as error:
        raise PemError(f"is not a valid Talos private key: {error}") from None
    if isinstance(key, rsa.RSAPrivateKey) and key.key_size < _MIN_RSA_BITS:
        raise PemError(f"is a {key.key_size}-bit RSA key, and the minimum is {_MIN_RSA_BITS}", _ROTATE_HINT)
    if isinstance(key, ec.EllipticCurvePrivateKey) and not isinstance(key.curve, _CURVES):
        raise PemError(f"uses the curve {key.curve.name}; Talos supports P-256, P-384 and P-521", _ROTATE_HINT)
    converted = write_key(key)
    return text if text.strip() == converted.strip() else converted


def convert_certificate(text: str) -> str:
    """Return the certificate without surrounding text. Raises PemError unless the text has exactly one."""
    blocks = [block for block in _blocks(text) if pem_label(block) in ("CERTIFICATE", "X509 CERTIFICATE")]
    if not blocks:
        raise PemError("contains no PEM certificate")
    if len(blocks) > 1:
        message = f"contains {len(blocks)} certificates, but Talos requires one self-signed CA and no chain"
        raise PemError(message, "keep only the one that matches the private key")
    try:
        certificate = x509.load_pem_x509_certificate(blocks[0].encode())
    except ValueError:
        raise PemError("is not a valid certificate: it cannot be parsed") from None
    is_unchanged = pem_label(blocks[0]) == "CERTIFICATE" and text.strip() == blocks[0]
    return text if is_unchanged else certificate.public_bytes(Encoding.PEM).decode()


def public_keys(text: str) -> list[PublicKeyTypes]:
    """Return all public keys in a PEM text, in order. Raises ValueError if one cannot be parsed."""
    blocks = [block for block in _blocks(text) if pem_label(block).endswith("PUBLIC KEY")]
    try:
        return [load_pem_public_key(block.encode()) for block in blocks]
    except ValueError, UnsupportedAlgorithm:
        raise ValueError("has a public key that cannot be parsed") from None


def _is_base64(block: str) -> bool:
    """Return whether the body of a PEM block, after any headers, is valid base64."""
    lines = [line.strip() for line in block.splitlines()[1:-1] if ": " not in line]
    try:
        return bool(base64.b64decode("".join(lines), validate=True))
    except ValueError:
        return False


def _blocks(text: str) -> list[str]:
    return [match.group() for match in _BLOCK.finditer(re.sub(r"[ \t\r]+$", "", text, flags=re.MULTILINE))]


@lru_cache(maxsize=32)
def _load_key(text: str) -> PrivateKey:
    """Cached because OpenSSL tests an RSA key's primes on every load, which takes a third of a second at 4096 bits."""
    try:
        # Talos puts an Ed25519 header on PKCS#8 data. Other parsers expect the header PRIVATE KEY.
        plain = text.replace("ED25519 PRIVATE KEY", "PRIVATE KEY")
        key = load_pem_private_key(plain.encode(errors="surrogateescape"), None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise ValueError("it cannot be parsed") from None
    if not isinstance(key, PrivateKey):
        raise ValueError("it is not an RSA, EC or Ed25519 key")
    return key
