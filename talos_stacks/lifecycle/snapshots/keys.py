"""Who snapshots are encrypted to, and who can read them: age keys."""

from collections.abc import Iterable, Iterator

import pyrage
from pyrage import x25519

from talos_stacks.lifecycle.snapshots.errors import SnapshotError


def new_identity() -> str:
    """Make an identity, which is a secret."""
    return str(x25519.Identity.generate())


def recipient_of(identity: str) -> str:
    """Return what is encrypted to so that an identity can read it. Raises SnapshotError, without the identity."""
    return str(_identity(identity).to_public())


def not_recipients(texts: Iterable[str]) -> Iterator[str]:
    """Yield those that nobody can encrypt to: a letter too many, or another one."""
    for text in texts:
        try:
            x25519.Recipient.from_str(text)
        except pyrage.RecipientError:
            yield text


def recipients(texts: Iterable[str]) -> list[x25519.Recipient]:
    """Read recipients. Raises SnapshotError."""
    texts = list(texts)
    for text in not_recipients(texts):
        raise SnapshotError(f"{text} is no age recipient; `talos-stacks etcd key` prints that of the stack")
    return [x25519.Recipient.from_str(text) for text in texts]


def identities(text: str) -> list[x25519.Identity]:
    """Read a file of identities, as age-keygen writes it. Raises SnapshotError, with nothing that is in it."""
    lines = (line.strip() for line in text.splitlines())
    found = [_identity(line) for line in lines if line and not line.startswith("#")]
    if not found:
        raise SnapshotError("it is encrypted, and there is no age identity to read it; the stack's is snapshotIdentity")
    return found


def _identity(text: str) -> x25519.Identity:
    try:
        return x25519.Identity.from_str(text)
    except pyrage.IdentityError:
        raise SnapshotError("the age identity cannot be read; it begins with AGE-SECRET-KEY-1") from None
