"""The machine secrets and the Talos credentials in a decrypted state."""

import base64
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubeadm import KubeadmCredentials
from talos_stacks.core import tokens
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.clients import certificate_expiry, issue_identity
from talos_stacks.machinery.secrets import from_properties, normalize_keys
from talos_stacks.state import StateIndex
from talos_stacks.state.rotation import RotationState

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

    @classmethod
    def of(cls, state: StateIndex) -> "DeployedSecrets":
        """Read a state that has the secrets. Damage raises ConfigError, KeyError, TypeError or ValueError."""
        outputs = state.outputs(tokens.SECRETS)
        rotated = RotationState(state.outputs(tokens.ROTATED_SECRETS), state.outputs(tokens.ROTATION))
        bundle = rotated.bundle(from_properties(outputs["machineSecrets"]))
        stored = rotated.client or _decode_credentials(normalize_keys(outputs["clientConfiguration"]))
        credentials = replace(_valid_credentials(stored, bundle), kubeadm=_kubeadm_access(bundle))
        return cls(bundle, credentials, stored.crt, rotated.candidate_credentials)

    @classmethod
    def of_bundle(cls, bundle: Bundle) -> "DeployedSecrets":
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
    pair = issue_identity(bundle.os, "os:admin", timedelta(hours=1)).pair
    return Credentials(bundle.os.crt.encode(), pair.crt.encode(), pair.key.encode())


def _decode_credentials(client_config: Any) -> Credentials:
    names = ("cacertificate", "clientcertificate", "clientkey")
    return Credentials(*(base64.b64decode(client_config[name], validate=True) for name in names))
