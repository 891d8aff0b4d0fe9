"""The client certificates in the state, made anew early, without a step for any resource: docs/adr/0036."""

import base64
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.machineconfig.client_certificate import KUBERNETES, TALOS, successor
from talos_stacks.machinery.secrets import encoded

from .deployed import SECRET

_SECRETS = "talos:machine/secrets:Secrets"
_KUBECONFIG = "talos:cluster/kubeconfig:Kubeconfig"
_ROTATED = "talos-lifecycle:index:RotatedSecrets"
Pair = tuple[str, str]
"""A certificate and its key, in PEM form."""
_PROVIDER = "pulumi:providers:"
"""Their states may not be migrated: the one with the certificate is updated, which no machine notices."""


class Renewal:
    """Puts a new client certificate where the state has one that ends soon: a state migration of ``Cluster``.

    Every resource that machines are called with has the certificate among its inputs. The engine compares those with
    what is on record only after this, so it finds no difference, and no machine is touched. The one in the kubeconfig
    is renewed likewise, before the Talos provider would fetch another.
    """

    done = False
    """Whether there is a new one; known with the URN of the component."""
    has_secrets = False
    """Whether the state has the machine secrets; likewise."""
    state: Sequence[Mapping[str, Any]] = ()
    """The resources that the last run left; likewise."""

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Return the state with the new certificate, or leave it as it is."""
        self.state = args.old_state
        self.has_secrets = any(each["type"] == _SECRETS and each.get("outputs") for each in args.old_state)
        texts: dict[str, str] = {}
        for old, authority, subject in _clients(args.old_state):
            try:
                new = successor(old[0], *authority, subject=subject)
            except ValueError:  # the resources that need it say what is wrong
                continue
            texts |= dict(zip(old, new, strict=True)) if new else {}
        if not texts:
            return None
        self.done = True
        texts |= {encoded(before): encoded(after) for before, after in texts.items()}
        for known in _outputs(args.old_state, _KUBECONFIG):
            texts[known["kubeconfigRaw"]] = _renewed(known["kubeconfigRaw"], texts)
        return pulumi.StateMigrationResult(
            [each if each["type"].startswith(_PROVIDER) else _replaced(each, texts) for each in args.old_state]
        )


def _clients(state: Sequence[Mapping[str, Any]]) -> Iterator[tuple[Pair, Pair, tuple[str, str]]]:
    """Yield each client certificate on record with its CA and whose it is."""
    for known in _outputs(state, _SECRETS):
        certs = known["machineSecrets"]["certs"]
        yield _client(known["clientConfiguration"]), _authority(certs["os"]), TALOS
        for kubeconfig in _outputs(state, _KUBECONFIG):
            client = kubeconfig["kubernetesClientConfiguration"]
            if client["caCertificate"] == certs["k8s"]["cert"]:  # else the machines have another CA by now
                yield _client(client), _authority(certs["k8s"]), KUBERNETES
    for known in _outputs(state, _ROTATED):
        for kind, subject in (("talos", TALOS), ("kubernetes", KUBERNETES)):
            if client := known.get(f"{kind}Client"):
                ca = known[f"{kind}Pairs"][-1]
                yield (client["crt"], client["key"]), (ca["crt"], ca["key"]), subject


def _outputs(state: Sequence[Mapping[str, Any]], kind: str) -> Iterator[Any]:
    return (_opened(each["outputs"]) for each in state if each["type"] == kind and each.get("outputs"))


def _client(known: Mapping[str, str]) -> Pair:
    return _pem(known["clientCertificate"]), _pem(known["clientKey"])


def _authority(known: Mapping[str, str]) -> Pair:
    return _pem(known["cert"]), _pem(known["key"])


def _renewed(kubeconfig: str, texts: Mapping[str, str]) -> str:
    """Return it with the new texts in the place of the old ones."""
    for before, after in texts.items():
        kubeconfig = kubeconfig.replace(before, after)
    return kubeconfig


def _opened(value: Any) -> Any:
    if isinstance(value, dict):
        if SECRET in value:
            return _opened(json.loads(value["plaintext"]))
        return {key: _opened(each) for key, each in value.items()}
    return [_opened(each) for each in value] if isinstance(value, list) else value


def _replaced(value: Any, texts: Mapping[str, str]) -> Any:
    """Return a part of the state with other texts for whole values, also those of secrets."""
    if isinstance(value, dict):
        if SECRET in value:
            return {**value, "plaintext": json.dumps(_replaced(json.loads(value["plaintext"]), texts))}
        return {key: _replaced(each, texts) for key, each in value.items()}
    if isinstance(value, list):
        return [_replaced(each, texts) for each in value]
    return texts.get(value, value) if isinstance(value, str) else value


def _pem(text: str) -> str:
    return base64.b64decode(text).decode()
