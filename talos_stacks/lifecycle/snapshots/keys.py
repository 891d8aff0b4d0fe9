"""age identities and recipients for snapshot encryption."""

import hmac
from collections.abc import Iterable, Iterator

import pyrage
from pyrage import x25519

from talos_stacks.lifecycle.snapshots.errors import MissingKeyError, SnapshotError

_PURPOSE = b"talos-stacks etcd snapshots, version 1"
"""An input of every derived identity. With another value, no stored snapshot could be decrypted."""
_PREFIX = "age-secret-key-"
_BECH32_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_BECH32_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)


def new_identity() -> str:
    """Generate an identity, which is a secret."""
    return str(x25519.Identity.generate())


def derive_identity(private_key: str) -> str:
    """Return the identity that belongs to a private key in PEM, whatever its line breaks are."""
    body = "".join(line.strip() for line in private_key.splitlines() if "-----" not in line)
    return _encode_identity(hmac.digest(_PURPOSE, body.encode(), "sha256"))


def _encode_identity(secret: bytes) -> str:
    """Write 32 bytes in Bech32 (BIP 173), which is the only form in which pyrage accepts an identity."""
    padded = int.from_bytes(secret) << 4
    digits = [padded >> shift & 31 for shift in range(255, -1, -5)]
    prefix = [*(byte >> 5 for byte in _PREFIX.encode()), 0, *(byte & 31 for byte in _PREFIX.encode())]
    checksum = 1
    for digit in (*prefix, *digits, *[0] * 6):
        overflow = checksum >> 25
        checksum = (checksum & 0x1FFFFFF) << 5 ^ digit
        for bit, term in enumerate(_BECH32_GENERATOR):
            if overflow >> bit & 1:
                checksum ^= term
    digits += [(checksum ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return f"{_PREFIX}1{''.join(_BECH32_ALPHABET[digit] for digit in digits)}".upper()


def recipient_of(identity: str) -> str:
    """Return an identity's recipient (its public key). Raises SnapshotError, which never shows the identity."""
    return str(_identity(identity).to_public())


def invalid_recipients(texts: Iterable[str]) -> Iterator[str]:
    """Yield the texts that are not valid recipients, for example because of a typo."""
    for text in texts:
        try:
            x25519.Recipient.from_str(text)
        except pyrage.RecipientError:
            yield text


def recipients(texts: Iterable[str]) -> list[x25519.Recipient]:
    """Parse recipients. Raises SnapshotError."""
    texts = list(texts)
    for text in invalid_recipients(texts):
        raise SnapshotError(f"{text} is not an age recipient; `talos-stacks etcd key` prints the stack's recipient")
    return [x25519.Recipient.from_str(text) for text in texts]


def identities(text: str) -> list[x25519.Identity]:
    """Parse an identity file in age-keygen's format. Raises SnapshotError, which never shows its content."""
    lines = (line.strip() for line in text.splitlines())
    parsed = [_identity(line) for line in lines if line and not line.startswith("#")]
    if not parsed:
        raise MissingKeyError("the snapshot is encrypted, but there is no age identity, and no machine secrets")
    return parsed


def _identity(text: str) -> x25519.Identity:
    try:
        return x25519.Identity.from_str(text)
    except pyrage.IdentityError:
        raise SnapshotError("invalid age identity; it must begin with AGE-SECRET-KEY-1") from None
