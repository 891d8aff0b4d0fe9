"""Read rotated secrets from the Pulumi state: the newest values, and the progress of their rollout."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.state.properties import CA_KINDS, KINDS

_LIFETIME = timedelta(hours=1)


@dataclass(frozen=True)
class RotationState:
    """The outputs of the RotatedSecrets (``generated``) and Rotation (``applied``) resources. Either may be empty."""

    generated: Mapping[str, Any] = field(repr=False)
    applied: Mapping[str, Any] = field(repr=False)

    def bundle(self, original: Bundle) -> Bundle:
        """Return the machine secrets with the newest CAs and bootstrap token."""
        if not self.generated:
            return original
        talos, kubernetes = (self._pairs(kind)[-1] for kind in CA_KINDS)
        token = (self.generated.get("tokens") or [original.bootstrap_token])[-1]
        return replace(original, os=talos, k8s=kubernetes, bootstrap_token=token)

    @property
    def client(self) -> Credentials | None:
        """The Talos client credentials, or None if those in the machine secrets are still valid."""
        client = self.generated.get("talosClient")
        return _credentials([self._pairs("talos")[-1]], KeyPair(**client)) if client else None

    @property
    def candidate_credentials(self) -> tuple[Credentials, ...]:
        """During a Talos CA rotation, credentials signed by the old and by the new CA. Each node accepts one."""
        if "talos" not in unfinished_rotations(self.generated, self.applied):
            return ()
        pairs = self._pairs("talos")
        cas = pairs[self.applied.get("talos", 0)], pairs[-1]
        return tuple(_credentials(pairs, issue_identity(ca, "os:admin", _LIFETIME).pair) for ca in cas)

    def _pairs(self, kind: str) -> list[KeyPair]:
        return [KeyPair(**pair) for pair in self.generated[f"{kind}Pairs"]]


def unfinished_rotations(started: Mapping[str, int], completed: Mapping[str, int]) -> tuple[str, ...]:
    """Return the kinds of secret whose newest value has not reached all nodes."""
    return tuple(kind for kind in KINDS if started.get(kind, 0) > completed.get(kind, 0))


def _credentials(trusted: list[KeyPair], client: KeyPair) -> Credentials:
    return Credentials("\n".join(pair.crt for pair in trusted).encode(), client.crt.encode(), client.key.encode())
