"""Renew the client certificates in the state before they expire, without updating any resource. See ADR 36."""

import base64
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.machineconfig.client_certificate import KUBERNETES_ADMIN, TALOS_ADMIN, renew_if_due
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.pulumi_state import Resource, is_secret, of_type, reveal

from .previous import MACHINE_SECRETS

_KUBECONFIG = "talos:cluster/kubeconfig:Kubeconfig"
_ROTATED_SECRETS = "talos-lifecycle:index:RotatedSecrets"
_PROVIDER_PREFIX = "pulumi:providers:"
"""Pulumi does not allow migrating a provider. The one that holds the certificate is updated, which affects no node."""

_Pair = tuple[str, str]
"""A certificate and its key, in PEM format."""


class CertRenewal:
    """A state migration of ``Cluster`` that replaces client certificates that expire soon.

    Every resource that calls a node has the certificate among its inputs. Pulumi compares inputs with the state only
    after migrations, so it finds no difference and touches no node. The certificate in the kubeconfig is renewed too,
    before the Talos provider would fetch a new kubeconfig.
    """

    has_renewed = False
    """Whether a certificate was renewed."""

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Return the state with renewed certificates, or None if no renewal is due."""
        replacements: dict[str, str] = {}
        for old, ca, subject in _client_certificates(args.old_state):
            try:
                new = renew_if_due(old[0], *ca, subject=subject)
            except ValueError:  # The resources that use the certificate report the problem.
                continue
            replacements |= dict(zip(old, new, strict=True)) if new else {}
        if not replacements:
            return None
        self.has_renewed = True
        replacements |= {encode_pem(before): encode_pem(after) for before, after in replacements.items()}
        for outputs in _outputs(args.old_state, _KUBECONFIG):
            replacements[outputs["kubeconfigRaw"]] = _replace_substrings(outputs["kubeconfigRaw"], replacements)
        state = [
            resource if resource["type"].startswith(_PROVIDER_PREFIX) else _replace_values(resource, replacements)
            for resource in args.old_state
        ]
        return pulumi.StateMigrationResult(state)


def _client_certificates(state: Sequence[Resource]) -> Iterator[tuple[_Pair, _Pair, tuple[str, str]]]:
    """Yield each client certificate in the state, with its CA and its subject."""
    for secrets in _outputs(state, MACHINE_SECRETS):
        cas = secrets["machineSecrets"]["certs"]
        yield _client_pair(secrets["clientConfiguration"]), _ca_pair(cas["os"]), TALOS_ADMIN
        for kubeconfig in _outputs(state, _KUBECONFIG):
            client = kubeconfig["kubernetesClientConfiguration"]
            if client["caCertificate"] == cas["k8s"]["cert"]:  # Otherwise the nodes have a different CA by now.
                yield _client_pair(client), _ca_pair(cas["k8s"]), KUBERNETES_ADMIN
    for rotated in _outputs(state, _ROTATED_SECRETS):
        for kind, subject in (("talos", TALOS_ADMIN), ("kubernetes", KUBERNETES_ADMIN)):
            if client := rotated.get(f"{kind}Client"):
                ca = rotated[f"{kind}Pairs"][-1]
                yield (client["crt"], client["key"]), (ca["crt"], ca["key"]), subject


def _outputs(state: Sequence[Resource], type_token: str) -> Iterator[Any]:
    return (reveal(resource["outputs"]) for resource in of_type(state, type_token) if resource.get("outputs"))


def _client_pair(client: Mapping[str, str]) -> _Pair:
    return _decode(client["clientCertificate"]), _decode(client["clientKey"])


def _ca_pair(ca: Mapping[str, str]) -> _Pair:
    return _decode(ca["cert"]), _decode(ca["key"])


def _decode(text: str) -> str:
    return base64.b64decode(text).decode()


def _replace_substrings(text: str, replacements: Mapping[str, str]) -> str:
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def _replace_values(value: Any, replacements: Mapping[str, str]) -> Any:
    """Replace whole strings at any depth, including inside secrets, which stay secret."""
    if is_secret(value):
        return {**value, "plaintext": json.dumps(_replace_values(json.loads(value["plaintext"]), replacements))}
    if isinstance(value, dict):
        return {key: _replace_values(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [_replace_values(item, replacements) for item in value]
    return replacements.get(value, value) if isinstance(value, str) else value
