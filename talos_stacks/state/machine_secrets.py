"""The machine secrets and the Talos credentials in a decrypted state, with the newest rotated values."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.credentials import KubeadmCredentials
from talos_stacks.core import tokens
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.clients import certificate_expiry, issue_identity
from talos_stacks.machinery.secrets import from_properties, normalize_keys
from talos_stacks.state import StateIndex
from talos_stacks.state.resource import CLIENT_CA_KINDS, ETCD, KINDS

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
        talos, kubernetes = (self._pairs(kind)[-1] for kind in CLIENT_CA_KINDS)
        token = (self.generated.get("tokens") or [original.bootstrap_token])[-1]
        etcd = self.etcd_cas[-1] if self.etcd_cas else original.etcd
        return replace(original, os=talos, k8s=kubernetes, etcd=etcd, bootstrap_token=token)

    @property
    def etcd_cas(self) -> list[KeyPair]:
        """Each etcd CA once, the newest last. Empty if ``generated`` is, or predates the rotation of that CA."""
        return list(dict.fromkeys(self._pairs(ETCD)))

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
        return [KeyPair(**pair) for pair in self.generated.get(f"{kind}Pairs") or ()]


def unfinished_rotations(started: Mapping[str, int], completed: Mapping[str, int]) -> tuple[str, ...]:
    """Return the kinds of secret whose newest value has not reached all nodes."""
    return tuple(kind for kind in KINDS if started.get(kind, 0) > completed.get(kind, 0))


def _credentials(trusted: list[KeyPair], client: KeyPair) -> Credentials:
    return Credentials("\n".join(pair.crt for pair in trusted).encode(), client.crt.encode(), client.key.encode())


_RENEW_BEFORE = timedelta(days=30)


@dataclass(frozen=True)
class DeployedSecrets:
    """A cluster's newest secrets, and the credentials that its nodes accept."""

    bundle: Bundle = field(repr=False)
    credentials: Credentials = field(repr=False)
    client_certificate: bytes = field(default=b"", repr=False)
    """The Talos client certificate in the state. ``credentials`` has a new one if this one is about to expire."""
    candidate_credentials: tuple[Credentials, ...] = field(default=(), repr=False)
    """During a Talos CA rotation, the credentials that nodes may accept, the older first."""
    former_etcd_cas: tuple[KeyPair, ...] = field(default=(), repr=False)
    """The etcd CAs that rotations have replaced. Older snapshots are encrypted to keys that derive from them."""

    @classmethod
    def of(cls, state: StateIndex) -> DeployedSecrets:
        """Read a state that has the secrets. Damage raises ConfigError, KeyError, TypeError or ValueError."""
        outputs = state.outputs(tokens.SECRETS)
        rotated = RotationState(state.outputs(tokens.ROTATED_SECRETS), state.outputs(tokens.ROTATION))
        bundle = rotated.bundle(from_properties(outputs["machineSecrets"]))
        stored = rotated.client or _decode_credentials(normalize_keys(outputs["clientConfiguration"]))
        credentials = replace(_valid_credentials(stored, bundle), kubeadm=_kubeadm_access(bundle))
        return cls(bundle, credentials, stored.crt, rotated.candidate_credentials, tuple(rotated.etcd_cas[:-1]))

    @classmethod
    def of_bundle(cls, bundle: Bundle) -> DeployedSecrets:
        """Return secrets that no state has yet."""
        return cls(bundle, _new_credentials(bundle))


def _kubeadm_access(bundle: Bundle) -> KubeadmCredentials:
    """Return the credentials for kubeadm control planes that share these CAs."""
    return KubeadmCredentials.of(*(pem.encode() for pair in (bundle.etcd, bundle.k8s) for pem in (pair.crt, pair.key)))


def _valid_credentials(stored: Credentials, bundle: Bundle) -> Credentials:
    """Return the stored credentials. If they expire soon, issue new ones for an hour from the CA in the state.

    Nodes accept any certificate from that CA, so a state that was unused for a year still gives access.
    """
    if certificate_expiry(stored.crt.decode()) - datetime.now(UTC) > _RENEW_BEFORE:
        return stored
    return _new_credentials(bundle)


def _new_credentials(bundle: Bundle) -> Credentials:
    return _credentials([bundle.os], issue_identity(bundle.os, "os:admin", _LIFETIME).pair)


def _decode_credentials(client_config: Any) -> Credentials:
    names = ("cacertificate", "clientcertificate", "clientkey")
    return Credentials(*(base64.b64decode(client_config[name], validate=True) for name in names))
