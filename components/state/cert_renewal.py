"""Renew the client certificates in the state before they expire, without updating any resource. See ADR 36."""

import base64
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.machineconfig.client_certificate import KUBERNETES_ADMIN, TALOS_ADMIN, renew_if_due
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.update_records import has_unfinished_update

_Pair = tuple[str, str]
"""A certificate and its key, in PEM format."""
_LEAST_VALIDITY = timedelta(days=31)
"""The Talos provider fetches a kubeconfig again 30 days before it expires, so a renewal waits no longer."""


class CertRenewal:
    """A state migration of ``Cluster`` that replaces client certificates that expire soon.

    Every resource that calls a node has the certificate among its inputs. Pulumi compares inputs with the state only
    after migrations, so it finds no difference and touches no node. The certificate in the kubeconfig is renewed too,
    before the Talos provider would fetch a new kubeconfig.
    """

    renewed: Sequence[str] = ()
    """The new certificates, in base64."""

    @property
    def has_renewed(self) -> bool:
        """Whether a certificate was renewed."""
        return bool(self.renewed)

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Return the state with renewed certificates, or None if no renewal is due."""
        state = StateIndex(args.old_state)
        replacements: dict[str, str] = {}
        for old, ca, subject in _client_certificates(state):
            try:
                if _can_wait(old[0], state):
                    continue
                new = renew_if_due(old[0], *ca, subject=subject)
            except ValueError:  # The resources that use the certificate report the problem.
                continue
            if new:
                replacements |= dict(zip(old, new, strict=True))
                self.renewed = [*self.renewed, encode_pem(new[0])]
        if not replacements:
            return None
        replacements |= {encode_pem(before): encode_pem(after) for before, after in replacements.items()}
        for outputs in _outputs(state, tokens.KUBECONFIG):
            replacements[outputs["kubeconfigRaw"]] = _replace_substrings(outputs["kubeconfigRaw"], replacements)
        return pulumi.StateMigrationResult(state.with_strings_replaced(replacements))


def _can_wait(certificate: str, state: StateIndex) -> bool:
    """An unfinished update may have left a resource to delete, and Pulumi then rejects any change by a migration."""
    return has_unfinished_update(state) and certificate_expiry(certificate) > datetime.now(UTC) + _LEAST_VALIDITY


def _client_certificates(state: StateIndex) -> Iterator[tuple[_Pair, _Pair, tuple[str, str]]]:
    """Yield each client certificate in the state, with its CA and its subject."""
    for secrets in _outputs(state, tokens.SECRETS):
        cas = secrets["machineSecrets"]["certs"]
        yield _client_pair(secrets["clientConfiguration"]), _ca_pair(cas["os"]), TALOS_ADMIN
        for kubeconfig in _outputs(state, tokens.KUBECONFIG):
            client = kubeconfig["kubernetesClientConfiguration"]
            if client["caCertificate"] == cas["k8s"]["cert"]:  # Otherwise the nodes have a different CA by now.
                yield _client_pair(client), _ca_pair(cas["k8s"]), KUBERNETES_ADMIN
    for rotated in _outputs(state, tokens.ROTATED_SECRETS):
        for kind, subject in (("talos", TALOS_ADMIN), ("kubernetes", KUBERNETES_ADMIN)):
            if client := rotated.get(f"{kind}Client"):
                ca = rotated[f"{kind}Pairs"][-1]
                yield (client["crt"], client["key"]), (ca["crt"], ca["key"]), subject


def _outputs(state: StateIndex, type_token: str) -> Iterator[Any]:
    return (reveal(resource.outputs) for resource in state if resource.type == type_token and resource.outputs)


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
