"""New certificate authorities and bootstrap tokens, and the clients of the newest: made with Talos's machinery."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any

from talos_stacks.lifecycle.rotation.spec import AUTHORITIES, TOKEN, kept
from talos_stacks.machinery.identity import identity
from talos_stacks.machinery.pki import (
    CLIENT_LIFETIME,
    client_certificate,
    kubernetes_authority,
    new_token,
    talos_authority,
)
from talos_stacks.machinery.secrets import KeyPair

Pairs = tuple[KeyPair, ...]
"""Of one kind, the oldest first."""


@dataclass(frozen=True)
class Authorities:
    """``talos`` and ``kubernetes`` have the cluster's first CA first, and the one that is wanted last."""

    talos: Pairs
    kubernetes: Pairs

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> "Authorities":
        """Take properties of the resource."""
        return cls(*(tuple(KeyPair(**pair) for pair in values[f"{kind}Pairs"]) for kind in AUTHORITIES))


def made(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return what is put on record: what is there stays, one new CA or token for each rotation more.

    The clients are those of the newest CAs.
    """
    now = datetime.now(UTC)
    found = kept(state, inputs)
    for kind, make in (("talos", talos_authority), ("kubernetes", kubernetes_authority)):
        pairs = found[f"{kind}Pairs"]
        new = [asdict(make(now)) for _ in range(len(pairs), inputs[kind] + 1)]
        if new:
            found |= {f"{kind}Pairs": [*pairs, *new], f"{kind}Client": asdict(_client(kind, KeyPair(**new[-1])))}
    found["tokens"] = [*found["tokens"], *(new_token() for _ in range(len(found["tokens"]), inputs[TOKEN] + 1))]
    return found


def _client(kind: str, authority: KeyPair) -> KeyPair:
    if kind == "talos":
        return identity(authority, "os:admin", CLIENT_LIFETIME).pair
    return client_certificate(authority, "system:masters", "admin")
