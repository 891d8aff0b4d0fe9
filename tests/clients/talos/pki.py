"""Test certificates in Talos's format: Ed25519, with Talos's PEM header for keys."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH, create_ca, issue_certificate, subject_name

_DAY = timedelta(days=1)


@dataclass(frozen=True)
class Pair:
    """A certificate and its key as PEM."""

    crt: bytes
    key: bytes


class Authority:
    """A CA that issues server and client certificates."""

    def __init__(self, name: str = "talos") -> None:
        self._pair = create_ca(Ed25519PrivateKey.generate(), datetime.now(UTC) - _DAY, name)
        self.pem = self._pair.crt.encode()

    def server(self, *addresses: str, age: timedelta = timedelta()) -> Pair:
        """Issue a server certificate that is valid from one day before to one day after ``age`` ago."""
        return self._issue("machine", addresses, age)

    def client(self) -> Pair:
        """Issue an os:admin client certificate."""
        return self._issue("os:admin", (), timedelta())

    def _issue(self, organization: str, hosts: Sequence[str], age: timedelta) -> Pair:
        key, begin, usage = (
            Ed25519PrivateKey.generate(),
            datetime.now(UTC) - age - _DAY,
            SERVER_AUTH if hosts else CLIENT_AUTH,
        )
        pair = issue_certificate(
            self._pair, key, subject_name(organization), [usage], now=begin, lifetime=2 * _DAY, hosts=hosts
        )
        return Pair(pair.crt.encode(), pair.key.encode())
