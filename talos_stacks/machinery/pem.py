"""PEM as Talos reads it, where the header says the key's type, and as others write it."""

import base64
import re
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
_LEAST_BITS = 2048
_ROTATE = "replace the key where it is in use first"
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----\n.*?\n-----END \1-----", re.DOTALL)


class PemError(ValueError):
    """What cannot be taken of a PEM text, and what to do about it."""

    def __init__(self, message: str, cure: str = "take the PEM file as it was made") -> None:
        """Take the words that go on after the name of the file."""
        super().__init__(message)
        self.cure = cure


def header(text: str) -> str:
    """Return what comes after BEGIN in PEM text, or nothing."""
    first = text.strip().split("\n", 1)[0].strip()
    return first[11:-5] if first.startswith("-----BEGIN ") and first.endswith("-----") else ""


def read_key(text: str) -> PrivateKey:
    """Return the private key of PEM text; raise ValueError where Talos would not read it."""
    kind = header(text)
    if kind not in _KINDS:
        raise ValueError("its PEM header must be RSA, EC or ED25519 PRIVATE KEY")
    key = _loaded(text)
    if not isinstance(key, _KINDS[kind]):
        raise ValueError("it is of another type than its PEM header says")
    return key


def write_key(key: PrivateKey) -> str:
    """Return a private key as Talos writes it: PKCS#1, SEC 1, or PKCS#8 under an Ed25519 header."""
    if isinstance(key, ed25519.Ed25519PrivateKey):
        text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        return text.replace("PRIVATE KEY", "ED25519 PRIVATE KEY")
    return key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()).decode()


def key_problem(text: str, *, typed: bool = True) -> str:
    """Return what is wrong with a private key, or nothing; `typed` where its header must say the type."""
    try:
        read_key(text) if typed or header(text) != "PRIVATE KEY" else _loaded(text)
    except ValueError as error:
        return f"is no private key for Talos: {error}"
    return ""


def certificate_problem(text: str) -> str:
    """Return what is wrong with a certificate, or nothing."""
    if header(text) != "CERTIFICATE":
        return "is no certificate: its PEM header must be CERTIFICATE"
    try:
        x509.load_pem_x509_certificate(text.encode(errors="surrogateescape"))
    except ValueError:
        return "is no certificate: it cannot be read"
    return ""


def blocks_problem(text: str, kind: str = "") -> str:
    """Return what is wrong with a text that must hold PEM blocks, all of a kind where one is given, or nothing."""
    kinds = {header(block) for block in _blocks(text) if _is_base64(block)}
    if not kinds:
        return "holds nothing in PEM form"
    return f"holds other PEM than {kind}" if kind and kinds != {kind} else ""


def converted_key(text: str) -> str:
    """Return a private key that openssl or kubeadm wrote in the form that Talos reads, or the text that has it already.

    PKCS#8, curves written out, text and EC parameters around the key, and Windows's line ends are taken. Raises
    PemError with what is wrong with any other: encrypted, too short, of a type or curve that does not serve.
    """
    blocks = [block for block in _blocks(text) if header(block) != "EC PARAMETERS"]
    keys = [block for block in blocks if header(block).endswith("PRIVATE KEY")]
    if len(keys) != 1:
        raise PemError(f"holds {len(keys)} private keys, not one" if keys else "holds no private key in PEM form")
    if "ENCRYPTED" in keys[0]:
        raise PemError("is encrypted with a passphrase", "decrypt it")
    try:
        key = _loaded(keys[0])
    except ValueError as error:
        raise PemError(f"is no private key for Talos: {error}") from None
    if isinstance(key, rsa.RSAPrivateKey) and key.key_size < _LEAST_BITS:
        raise PemError(f"is an RSA key of {key.key_size} bits; {_LEAST_BITS} are the least", _ROTATE)
    if isinstance(key, ec.EllipticCurvePrivateKey) and not isinstance(key.curve, _CURVES):
        raise PemError(f"is on the curve {key.curve.name}; Talos takes P-256, P-384 and P-521", _ROTATE)
    written = write_key(key)
    return text if text.strip() == written.strip() else written


def converted_certificate(text: str) -> str:
    """Return the one certificate in a PEM text, alone; raise PemError where it holds none, or a chain."""
    found = [block for block in _blocks(text) if header(block) in ("CERTIFICATE", "X509 CERTIFICATE")]
    if not found:
        raise PemError("holds no certificate in PEM form")
    if len(found) > 1:
        message = f"holds {len(found)} certificates; Talos takes one CA that signed itself, and no chain"
        raise PemError(message, "leave only the one that belongs to the key beside it")
    try:
        certificate = x509.load_pem_x509_certificate(found[0].encode())
    except ValueError:
        raise PemError("is no certificate: it cannot be read") from None
    alone = header(found[0]) == "CERTIFICATE" and text.strip() == found[0]
    return text if alone else certificate.public_bytes(Encoding.PEM).decode()


def public_keys(text: str) -> list[PublicKeyTypes]:
    """Return the public keys of a PEM text, in order; raise ValueError where one cannot be read."""
    found = [block for block in _blocks(text) if header(block).endswith("PUBLIC KEY")]
    try:
        return [load_pem_public_key(block.encode()) for block in found]
    except (ValueError, UnsupportedAlgorithm):
        raise ValueError("has a public key that cannot be read") from None


def _is_base64(block: str) -> bool:
    """Tell whether base64 stands in a PEM block, behind the headers it may have."""
    lines = [line.strip() for line in block.splitlines()[1:-1] if ": " not in line]
    try:
        return bool(base64.b64decode("".join(lines), validate=True))
    except ValueError:
        return False


def _blocks(text: str) -> list[str]:
    return [match.group() for match in _BLOCK.finditer(re.sub(r"[ \t\r]+$", "", text, flags=re.MULTILINE))]


@lru_cache(maxsize=32)
def _loaded(text: str) -> PrivateKey:
    """OpenSSL tests the primes of an RSA key each time it reads one: a third of a second for 4096 bits."""
    try:
        # Talos's Ed25519 header is over PKCS#8, which other readers expect under PRIVATE KEY.
        plain = text.replace("ED25519 PRIVATE KEY", "PRIVATE KEY")
        key = load_pem_private_key(plain.encode(errors="surrogateescape"), None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        raise ValueError("it cannot be read") from None
    if not isinstance(key, PrivateKey):
        raise ValueError("it is neither an RSA, an EC nor an Ed25519 key")
    return key
