"""Generate new CAs and bootstrap tokens, and admin client certificates from the newest CAs."""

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
"""The CAs of one kind, oldest first."""


@dataclass(frozen=True)
class Authorities:
    """Every Talos CA and Kubernetes CA of a cluster, from the original one to the target one."""

    talos: Pairs
    kubernetes: Pairs

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> "Authorities":
        """Build it from the resource's properties."""
        return cls(*(tuple(KeyPair(**pair) for pair in values[f"{kind}Pairs"]) for kind in AUTHORITIES))


def made(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the outputs: the existing secrets, one more for each new rotation, and a client of each newest CA."""
    now = datetime.now(UTC)
    outputs = kept(state, inputs)
    for kind, make in (("talos", talos_authority), ("kubernetes", kubernetes_authority)):
        pairs = outputs[f"{kind}Pairs"]
        new = [asdict(make(now)) for _ in range(len(pairs), inputs[kind] + 1)]
        if new:
            outputs |= {f"{kind}Pairs": [*pairs, *new], f"{kind}Client": asdict(_client(kind, KeyPair(**new[-1])))}
    outputs["tokens"] = [*outputs["tokens"], *(new_token() for _ in range(len(outputs["tokens"]), inputs[TOKEN] + 1))]
    return outputs


def _client(kind: str, authority: KeyPair) -> KeyPair:
    if kind == "talos":
        return identity(authority, "os:admin", CLIENT_LIFETIME).pair
    return client_certificate(authority, "system:masters", "admin")
