"""Certificates as Talos makes them: Ed25519, keys under Talos's own PEM header."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from talos_stacks.machinery.pki import CLIENT, SERVER, issue, named, new_authority

_DAY = timedelta(days=1)


@dataclass(frozen=True)
class Pair:
    """A certificate and its key as PEM."""

    crt: bytes
    key: bytes


class Authority:
    """A CA that signs for addresses and for people."""

    def __init__(self, name: str = "talos") -> None:
        self._pair = new_authority(Ed25519PrivateKey.generate(), datetime.now(UTC) - _DAY, name)
        self.pem = self._pair.crt.encode()

    def server(self, *addresses: str, age: timedelta = timedelta()) -> Pair:
        """Return the certificate of a machine with these addresses, made ``age`` ago for two days."""
        return self._issued("machine", addresses, age)

    def client(self) -> Pair:
        """Return the certificate of an administrator."""
        return self._issued("os:admin", (), timedelta())

    def _issued(self, organization: str, hosts: Sequence[str], age: timedelta) -> Pair:
        key, begin, usage = Ed25519PrivateKey.generate(), datetime.now(UTC) - age - _DAY, SERVER if hosts else CLIENT
        made = issue(self._pair, key, named(organization), [usage], now=begin, lifetime=2 * _DAY, hosts=hosts)
        return Pair(made.crt.encode(), made.key.encode())
