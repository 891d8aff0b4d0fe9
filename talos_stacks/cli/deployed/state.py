"""Read secrets and the last applied machine configs from a stack's Pulumi state."""

import base64
import binascii
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.cli.deployed import backend
from talos_stacks.cli.deployed.rotation_state import RotationState
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubeadm import KubeadmCredentials
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.machinery import Bundle, ConfigError
from talos_stacks.machinery.identity import certificate_expiry, issue_identity
from talos_stacks.machinery.secrets import from_properties, normalize_keys
from talos_stacks.pulumi_state import StateIndex, tokens

_INPUT = "machineConfigurationInput"
_RENEW_BEFORE = timedelta(days=30)


@dataclass(frozen=True)
class State:
    """The secrets and applied machine configs of a deployed stack."""

    bundle: Bundle = field(repr=False)
    credentials: Credentials = field(repr=False)
    config: Mapping[str, str] = field(repr=False)
    """The decrypted secrets in the stack's config, by key."""
    applied: Mapping[str, str] = field(default_factory=dict)
    """The URN of each node's ConfigurationApply resource, by node name."""
    configurations: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The last applied machine configs, by node name."""
    kubeconfig: str = field(default="", repr=False)
    """The admin kubeconfig from the last update."""
    client_certificate: bytes = field(default=b"", repr=False)
    """The Talos client certificate in the state. ``credentials`` has a new one if this one is about to expire."""
    rotating: tuple[str, ...] = ()
    """The rotations that have not reached all nodes: `talos`, `kubernetes` or `token`."""
    candidate_credentials: tuple[Credentials, ...] = field(default=(), repr=False)
    """During a Talos CA rotation, the credentials that nodes may accept, the older first."""
    machines: Mapping[str, str] = field(default_factory=dict)
    """The nodes that have a VM, each with the provider's error if the creation of that VM failed."""


def read(stack: StackFile) -> State:
    """Read a stack's state. Raises CliError if it is missing or unreadable, or has no machine secrets."""
    with ThreadPoolExecutor() as executor:  # each Pulumi command is slow, so run both at once
        config = executor.submit(backend.secret_config, stack) if stack.may_have_secrets else None
        return from_resources(stack, backend.decrypted_resources(stack), config.result() if config else {})


def from_resources(stack: StackFile, resources: backend.Resources, config: Mapping[str, str]) -> State:
    """Build a State from decrypted resources. Raises CliError if they contain no machine secrets."""
    whole = StateIndex(resources)
    state = whole.cluster
    outputs = state.outputs(tokens.SECRETS)
    if not outputs:
        raise CliError(
            f"stack {stack.name} has no machine secrets yet; run `talos-stacks up --stack {stack.name}` first. If its"
            " cluster already runs, the state was lost: rebuild it with `talos-stacks recover --talosconfig FILE`"
        )
    try:
        applied = state.recorded(tokens.CONFIGURATION_APPLY)
        # Earlier releases have the kubeconfig only in the stack outputs.
        kubeconfig = state.outputs(tokens.CLUSTER).get("kubeconfig") or whole.outputs(tokens.STACK).get("kubeconfig")
        original = from_properties(outputs["machineSecrets"])
        stored = _decode_credentials(normalize_keys(outputs["clientConfiguration"]))
        rotated = RotationState(state.outputs(tokens.ROTATED_SECRETS), state.outputs(tokens.ROTATION))
        bundle, stored = rotated.bundle(original), rotated.client or stored
        if rotated.in_progress:
            print_progress(
                f"a rotation of {stack.name} is not complete ({', '.join(rotated.in_progress)}); `up` will resume it"
            )
        return State(
            bundle,
            replace(_valid_credentials(stored, bundle), kubeadm=_kubeadm_access(bundle)),
            config,
            {name: resource.urn for name, resource in applied.items()},
            {name: resource.input(_INPUT) or "" for name, resource in applied.items()},
            str(kubeconfig or ""),
            stored.crt,
            rotated.in_progress,
            rotated.candidate_credentials,
            {name: machine.creation_error for name, machine in state.machines.items()},
        )
    except (ConfigError, KeyError, TypeError, ValueError, binascii.Error):
        raise CliError(f"the machine secrets in the state of {stack.name} cannot be read") from None


def completed_rotations(stack: StackFile) -> dict[str, int]:
    """Return the number of completed rotations, by their key in the stack file. Raises CliError."""
    state = StateIndex(backend.resources(stack)).cluster
    if not state.recorded(tokens.CONFIGURATION_APPLY):
        raise CliError(f"the state of {stack.name} has no nodes; run `talos-stacks up --stack {stack.name}` first")
    completed = state.outputs(tokens.ROTATION)
    return {kind: int(completed.get(kind, 0)) for kind in KINDS}


def _kubeadm_access(bundle: Bundle) -> KubeadmCredentials:
    """Return the credentials for kubeadm control planes that share these CAs."""
    return KubeadmCredentials.of(*(pem.encode() for pair in (bundle.etcd, bundle.k8s) for pem in (pair.crt, pair.key)))


def protected_urns(stack: StackFile) -> list[str]:
    """Return the URNs that ``destroy`` may unprotect: the cluster's and the foundation network's. Raises CliError."""
    return [
        item.urn
        for item in StateIndex(backend.resources(stack))
        if item.is_protected and not item.is_superseded
        if item.is_within(tokens.CLUSTER)
        or (item.is_within(tokens.FOUNDATION) and item.type.startswith(tokens.SCALEWAY_NETWORK_PREFIX))
    ]


def _valid_credentials(stored: Credentials, bundle: Bundle) -> Credentials:
    """Return the stored credentials. If they expire soon, issue new ones for an hour from the CA in the state.

    Nodes accept any certificate from that CA, so a state that was unused for a year still gives access.
    """
    if certificate_expiry(stored.crt.decode()) - datetime.now(UTC) > _RENEW_BEFORE:
        return stored
    pair = issue_identity(bundle.os, "os:admin", timedelta(hours=1)).pair
    return Credentials(bundle.os.crt.encode(), pair.crt.encode(), pair.key.encode())


def _decode_credentials(client_config: Any) -> Credentials:
    names = ("cacertificate", "clientcertificate", "clientkey")
    return Credentials(*(base64.b64decode(client_config[name], validate=True) for name in names))
