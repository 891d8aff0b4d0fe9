"""Convert a kubeadm cluster's PKI to Talos machine secrets."""

from collections.abc import Iterator, Mapping
from typing import Any
lazy import json
lazy from dataclasses import replace
lazy from datetime import datetime

lazy from talos_stacks.findings import Finding
lazy from talos_stacks.machinery.importing import SECRETS_YAML_PATHS, ImportedSecrets, secrets_finding, validate_secrets
lazy from talos_stacks.machinery.pem import convert_key, public_keys, read_key
lazy from talos_stacks.machinery.pki import generate_secrets
lazy from talos_stacks.machinery.releases.talos_features import FAST_SECRETS_CONTRACT
lazy from talos_stacks.machinery.secrets import KeyPair

CAS = {"k8s": "ca", "k8s_aggregator": "front-proxy-ca", "etcd": "etcd/ca"}
"""The file name of each CA in a secrets bundle, without the extension."""
_SIGNER, _VERIFIERS = "sa.key", "sa.pub"
FILES = (*(f"{name}.{part}" for name in CAS.values() for part in ("crt", "key")), _SIGNER, _VERIFIERS)
"""The files to read from /etc/kubernetes/pki. These CAs sign all other certificates there."""
_LOCATIONS = {
    **{f"{attribute}.{part}": f"{name}.{part}" for attribute, name in CAS.items() for part in ("crt", "key")},
    "k8s_service_account.key": _SIGNER,
    "bootstrap_token": "the bootstrap token",
}
_GROUPS = "system:bootstrappers:kubeadm:default-node-token,system:bootstrappers:nodes"
CREATE_TOKEN = f"kubeadm token create --ttl 0 --groups {_GROUPS}"
"""The command that creates a non-expiring token in both kubeadm's and Talos's bootstrap group."""


def import_pki(files: Mapping[str, str], token: str | None, now: datetime | None = None) -> ImportedSecrets:
    """Return the machine secrets for a kubeadm cluster. Raises SecretsImportError with all errors at once.

    Each call generates new values for what kubeadm lacks: the cluster and machine identities and the encryption key.

    Args:
        files: The contents of FILES, by name.
        token: A bootstrap token of the cluster, or None to generate one.
        now: The time at which the certificates must be valid. Defaults to the current time.
    """
    files = {name: text for name, text in files.items() if text.strip()}
    pairs: dict[str, Any] = {
        attribute: KeyPair(files.get(f"{name}.crt", ""), files.get(f"{name}.key", ""))
        for attribute, name in CAS.items()
    }
    generated = generate_secrets(str(FAST_SECRETS_CONTRACT))  # its service account key is replaced anyway
    bundle = replace(generated, **pairs, k8s_service_account=KeyPair("", files.get(_SIGNER, "")))
    if token is not None:
        bundle = replace(bundle, bootstrap_token=token.strip())
    errors = [*_missing_files(files), *_other_signers(files)]
    if not bundle.bootstrap_token:
        errors.append(
            secrets_finding(
                _LOCATIONS["bootstrap_token"], "is missing", f"create one on a control plane node: `{CREATE_TOKEN}`"
            )
        )
    return validate_secrets(bundle, {**SECRETS_YAML_PATHS, **_LOCATIONS}, errors, now)


def pack(files: Mapping[str, str]) -> str:
    """Return the files as one text, which a stack secret can hold."""
    return json.dumps(files, sort_keys=True)


def unpack(text: str) -> dict[str, str]:
    """Return the files in the result of `pack`, or none for any other text, such as a secrets.yaml."""
    try:
        document = json.loads(text)
    except ValueError, RecursionError:
        return {}
    if not isinstance(document, dict):
        return {}
    return {name: document[name] for name in FILES if isinstance(document.get(name), str)}


def _missing_files(files: Mapping[str, str]) -> Iterator[Finding]:
    for name in FILES:
        hint = "copy it from /etc/kubernetes/pki on a control plane node"
        if name.startswith("etcd/"):
            hint += "; Talos cannot join an external etcd (docs/how-to/migrate-from-kubeadm.md#etcd-under-systemd)"
        elif name.endswith("ca.key"):
            hint += " or from your external CA, because Talos signs certificates itself"
        if name not in files:
            yield secrets_finding(name, "is missing or empty", hint)


def _other_signers(files: Mapping[str, str]) -> Iterator[Finding]:
    """Report service account keys whose tokens the kubeadm API servers accept but Talos would reject."""
    if _VERIFIERS not in files:
        return
    try:
        verifiers = public_keys(files[_VERIFIERS])
    except ValueError as error:
        yield secrets_finding(_VERIFIERS, str(error), "copy it again")
        return
    try:
        signer = read_key(convert_key(files.get(_SIGNER, ""))).public_key()
    except ValueError:  # already reported for sa.key
        return
    if signer not in verifiers:
        yield secrets_finding(
            _VERIFIERS, f"does not contain the public key of {_SIGNER}", "copy both from the same node"
        )
    elif len(verifiers) > 1:
        message = f"has {len(verifiers)} keys, but Talos accepts only tokens signed with {_SIGNER}"
        hint = f"once no token signed with another key is in use, keep only the key of {_SIGNER} in this copy"
        yield secrets_finding(_VERIFIERS, message, hint)
