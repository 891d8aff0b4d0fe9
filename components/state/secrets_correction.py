"""Replace the imported secrets of a kubeadm migration that has not begun, if their source was corrected."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.machinery import Bundle, client_certificate
from talos_stacks.machinery.secrets import encode_pem, from_properties, normalize_keys, read_secrets_yaml, to_properties
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import StateIndex
from talos_stacks.topology import Topology

_FROM_KUBEADM = ("k8s", "k8s_aggregator", "k8s_service_account", "etcd", "bootstrap_token")


def corrected_secrets(topology: Topology, source: SecretsSource | None, state: StateIndex) -> Bundle | None:
    """Return the secrets that take the place of the stored ones, or None if those stay.

    Secrets are imported only once. Without this, a stack that has stored another cluster's PKI could never migrate.
    """
    has_begun = state.recorded(tokens.CONFIGURATION_APPLY) or state.recorded(tokens.DEPARTURE)
    properties = state.outputs(tokens.SECRETS).get("machineSecrets")
    if not topology.migration or has_begun or not properties or source is None:
        return None
    given = source.bundle or (read_secrets_yaml(source.text) if source.text else None)
    if given is None:
        return None
    stored = from_properties(properties)
    if source.bundle and given.k8s.crt != stored.k8s.crt:
        return given
    # The Talos CA stays, because a killed update may have configured a node without recording that.
    corrected = replace(stored, **{name: getattr(given, name) for name in _FROM_KUBEADM})
    return None if corrected == stored else corrected


@dataclass
class SecretsCorrection:
    """What `correct_secrets` has put into the state, for the checks that follow the migration."""

    secrets: Bundle | None = field(default=None, repr=False)


def correct_secrets(
    topology: Topology,
    source: SecretsSource | None,
    args: pulumi.StateMigrationArgs,
    correction: SecretsCorrection | None = None,
) -> pulumi.StateMigrationResult | None:
    """Return the state with the corrected secrets, or None if there are none. This is a migration of ``Cluster``."""
    state = StateIndex(args.old_state)
    corrected = corrected_secrets(topology, source, state)
    if corrected is None:
        return None
    if correction:
        correction.secrets = corrected
    outputs = state.outputs(tokens.SECRETS)
    replacements = dict(
        _differences(normalize_keys(outputs["machineSecrets"]), normalize_keys(to_properties(corrected)))
    )
    if corrected.os != from_properties(outputs["machineSecrets"]).os:
        old, new = outputs["clientConfiguration"], client_certificate(corrected.os)
        replacements[old["clientCertificate"]] = encode_pem(new.crt)
        replacements[old["clientKey"]] = encode_pem(new.key)
    return pulumi.StateMigrationResult(state.with_strings_replaced(replacements))


def _differences(old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key in old.keys() & new.keys():
        if isinstance(old[key], Mapping):
            yield from _differences(old[key], new[key])
        elif old[key] and old[key] != new[key]:
            yield old[key], new[key]
