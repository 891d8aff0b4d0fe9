"""Where a stack's snapshots go, and the age identities and recipients that can decrypt them."""

import hmac
import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pyrage
from pyrage import x25519

from talos_stacks.core.internal_variables import REHEARSAL_FOLDER
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots.storage import MissingKeyError, SnapshotError, SnapshotStorage
from talos_stacks.machinery import KeyPair
lazy from talos_stacks.topology import Topology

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


def parse_identities(text: str) -> list[x25519.Identity]:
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


DEFAULT_FOLDER = "backups"
"""The folder in the project that has a folder for each stack without ``backup.to``."""


@dataclass(frozen=True, repr=False)
class OwnKeys:
    """The secrets with which a stack decrypts its snapshots. Each is empty if it is not set or not known."""

    etcd_ca: KeyPair | None = None
    """The source of the key that needs no setting. No worker has this CA."""
    stored: str = ""
    """The value of ``SNAPSHOT_IDENTITY_KEY``, with the newest identity first."""
    former_etcd_cas: tuple[KeyPair, ...] = ()
    """The etcd CAs that rotations have replaced. Their keys only decrypt, because they may have leaked."""

    @property
    def identity(self) -> str:
        """All identities, one on each line."""
        derived = [derive_identity(ca.key) for ca in (self.etcd_ca, *self.former_etcd_cas) if ca]
        return "\n".join([*derived, self.stored]).strip()

    @property
    def recipients(self) -> list[str]:
        """The public keys that every new snapshot is encrypted to."""
        identities = [derive_identity(self.etcd_ca.key)] if self.etcd_ca else []
        with suppress(SnapshotError):  # whatever decrypts with an invalid identity reports it
            identities.append(str(parse_identities(self.stored)[0]))
        return [recipient_of(identity) for identity in identities]


@dataclass(frozen=True)
class SnapshotTarget:
    """The storage of a cluster's snapshots, and the public keys that they are encrypted to."""

    cluster: str
    storage: SnapshotStorage
    recipients: tuple[str, ...]

    @classmethod
    def of(cls, topology: Topology, base: Path, own: OwnKeys) -> SnapshotTarget:
        """Return the target of a stack whose file is in ``base``. It also has one with ``backup: false``."""
        configured = topology.backup.recipients if topology.backup else ()
        return cls(topology.name, storage_for(topology, base), tuple(dict.fromkeys((*own.recipients, *configured))))


def storage_for(topology: Topology, base: Path) -> SnapshotStorage:
    """Return the snapshot storage of a stack whose file is in ``base``, or that of its rehearsal."""
    backup = topology.backup
    if not backup or backup.to is None:
        return default_storage(topology.stack or topology.name, base)
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or backup.to, base, backup.endpoint, backup.region)


def default_storage(stack: str, base: Path) -> SnapshotStorage:
    """Return the stack's own folder in the project, or that of its rehearsal."""
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or f"{DEFAULT_FOLDER}/{stack}", base, is_default=True)


def check_recipients(topology: Topology) -> Iterator[Finding]:
    """Yield a finding for each recipient that looks right but has an invalid checksum."""
    configured = topology.backup.recipients if topology.backup else ()
    for text in invalid_recipients(configured):
        hint = "copy it again from `talos-stacks etcd key`, or from where the key was generated"
        path = ("backup", "recipients", configured.index(text))
        yield Finding.at(path, text, "has an invalid checksum, probably from a typo", hint)
