"""Generate new CAs and bootstrap tokens, and admin client certificates from the newest CAs."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any

from talos_stacks.lifecycle.rotation.spec import existing_secrets
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.machinery.pki import (
    CLIENT_LIFETIME,
    client_certificate,
    generate_kubernetes_ca,
    generate_talos_ca,
    new_token,
)
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.state.properties import CA_KINDS, TOKEN

Pairs = tuple[KeyPair, ...]
"""The CAs of one kind, oldest first."""


@dataclass(frozen=True)
class CaHistory:
    """Every Talos CA and Kubernetes CA of a cluster, from the original one to the target one."""

    talos: Pairs
    kubernetes: Pairs

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> "CaHistory":
        """Build it from the resource's properties."""
        return cls(*(tuple(KeyPair(**pair) for pair in values[f"{kind}Pairs"]) for kind in CA_KINDS))


def generate_secrets(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the outputs: the existing secrets, one more for each new rotation, and a client of each newest CA."""
    now = datetime.now(UTC)
    outputs = existing_secrets(state, inputs)
    for kind, make in (("talos", generate_talos_ca), ("kubernetes", generate_kubernetes_ca)):
        pairs = outputs[f"{kind}Pairs"]
        new = [asdict(make(now)) for _ in range(len(pairs), inputs[kind] + 1)]
        if new:
            outputs |= {f"{kind}Pairs": [*pairs, *new], f"{kind}Client": asdict(_client(kind, KeyPair(**new[-1])))}
    outputs["tokens"] = [*outputs["tokens"], *(new_token() for _ in range(len(outputs["tokens"]), inputs[TOKEN] + 1))]
    return outputs


def _client(kind: str, authority: KeyPair) -> KeyPair:
    if kind == "talos":
        return issue_identity(authority, "os:admin", CLIENT_LIFETIME).pair
    return client_certificate(authority, "system:masters", "admin")
