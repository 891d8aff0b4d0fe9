"""age identities and recipients for snapshot encryption."""

from collections.abc import Iterable, Iterator

import pyrage
from pyrage import x25519

from talos_stacks.lifecycle.snapshots.errors import SnapshotError


def new_identity() -> str:
    """Generate an identity, which is a secret."""
    return str(x25519.Identity.generate())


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
        raise SnapshotError("the snapshot is encrypted, but there is no age identity; the stack's is snapshotIdentity")
    return parsed


def _identity(text: str) -> x25519.Identity:
    try:
        return x25519.Identity.from_str(text)
    except pyrage.IdentityError:
        raise SnapshotError("invalid age identity; it must begin with AGE-SECRET-KEY-1") from None
