"""What the state has of secrets that were rotated: the newest, and how far machines are with them."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.rotation.spec import AUTHORITIES, KINDS
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.identity import identity

_LIFETIME = timedelta(hours=1)


@dataclass(frozen=True)
class Rotated:
    """``made`` are the properties of the rotated secrets, ``done`` those of their rotation; empty without one."""

    made: Mapping[str, Any] = field(repr=False)
    done: Mapping[str, Any] = field(repr=False)

    @property
    def under_way(self) -> tuple[str, ...]:
        """The kinds of which not all machines have the newest."""
        return tuple(kind for kind in KINDS if self.made.get(kind, 0) > self.done.get(kind, 0))

    def bundle(self, first: Bundle) -> Bundle:
        """Return the machine secrets with the newest CAs and bootstrap token."""
        if not self.made:
            return first
        talos, kubernetes = (self._pairs(kind)[-1] for kind in AUTHORITIES)
        token = (self.made.get("tokens") or [first.bootstrap_token])[-1]
        return replace(first, os=talos, k8s=kubernetes, bootstrap_token=token)

    @property
    def client(self) -> Credentials | None:
        """The identity for calls to machines; None where that of the machine secrets serves."""
        client = self.made.get("talosClient")
        return _credentials([self._pairs("talos")[-1]], KeyPair(**client)) if client else None

    @property
    def meanwhile(self) -> tuple[Credentials, ...]:
        """While machines get another Talos CA: identities of the one before and of the new one; each takes one."""
        if "talos" not in self.under_way:
            return ()
        pairs = self._pairs("talos")
        authorities = pairs[self.done.get("talos", 0)], pairs[-1]
        return tuple(_credentials(pairs, identity(each, "os:admin", _LIFETIME).pair) for each in authorities)

    def _pairs(self, kind: str) -> list[KeyPair]:
        return [KeyPair(**pair) for pair in self.made[f"{kind}Pairs"]]


def _credentials(trusted: list[KeyPair], client: KeyPair) -> Credentials:
    return Credentials("\n".join(pair.crt for pair in trusted).encode(), client.crt.encode(), client.key.encode())
