"""The PKI of a kubeadm cluster as the machine secrets of the same cluster on Talos."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machinery.importing import PLACES, Imported, examined, refusal
from talos_stacks.machinery.pem import converted_key, public_keys, read_key
from talos_stacks.machinery.pki import generate_secrets
from talos_stacks.machinery.secrets import KeyPair

CAS = {"k8s": "ca", "k8s_aggregator": "front-proxy-ca", "etcd": "etcd/ca"}
"""The files of each CA of a bundle, without their endings."""
_SIGNER, _VERIFIERS = "sa.key", "sa.pub"
FILES = (*(f"{name}.{part}" for name in CAS.values() for part in ("crt", "key")), _SIGNER, _VERIFIERS)
"""What is read of /etc/kubernetes/pki; everything else there is signed by these."""
_PLACES = {
    **PLACES,
    **{f"{attribute}.{part}": f"{name}.{part}" for attribute, name in CAS.items() for part in ("crt", "key")},
    "k8s_service_account.key": _SIGNER,
    "bootstrap_token": "the bootstrap token",
}
_GROUPS = "system:bootstrappers:kubeadm:default-node-token,system:bootstrappers:nodes"
CREATE_TOKEN = f"kubeadm token create --ttl 0 --groups {_GROUPS}"
"""Makes one that lasts as long as the move, with the group that kubeadm's rules know and the one that Talos's do."""
_CONTRACT = "v1.6"
"""The newest whose key for service accounts is not RSA, which takes seconds to make and is kubeadm's here."""


def import_pki(files: Mapping[str, str], token: str | None, now: datetime | None = None) -> Imported:
    """Return the machine secrets of a cluster that runs; raise RefusedSecrets with every fault.

    ``files`` are the texts of FILES by name; ``token`` is a bootstrap token of the cluster, None where it is there and
    cannot be read yet. What kubeadm does not have is made up anew by each call: the identity of the cluster and of its
    machines, and the key for encryption at rest.
    """
    files = {name: text for name, text in files.items() if text.strip()}
    pairs: dict[str, Any] = {
        attribute: KeyPair(files.get(f"{name}.crt", ""), files.get(f"{name}.key", ""))
        for attribute, name in CAS.items()
    }
    given = replace(generate_secrets(_CONTRACT), **pairs, k8s_service_account=KeyPair("", files.get(_SIGNER, "")))
    if token is not None:
        given = replace(given, bootstrap_token=token.strip())
    refusals = [*_missing(files), *_other_signers(files)]
    if not given.bootstrap_token:
        refusals.append(
            refusal(_PLACES["bootstrap_token"], "is missing", f"make one on a control plane: `{CREATE_TOKEN}`")
        )
    return examined(given, _PLACES, refusals, now)


def _missing(files: Mapping[str, str]) -> Iterator[Finding]:
    for name in FILES:
        cure = "copy it from /etc/kubernetes/pki of a control plane"
        if name.startswith("etcd/"):
            cure += "; an etcd that runs elsewhere is none that Talos can join"
        elif name.endswith("ca.key"):
            cure += ", or bring it from where an external CA is kept: Talos signs certificates itself"
        if name not in files:
            yield refusal(name, "is missing or empty", cure)


def _other_signers(files: Mapping[str, str]) -> Iterator[Finding]:
    """Keys whose tokens the API servers of kubeadm take, and Talos's would not."""
    if _VERIFIERS not in files:
        return
    try:
        verifiers = public_keys(files[_VERIFIERS])
    except ValueError as error:
        yield refusal(_VERIFIERS, str(error), "copy it again")
        return
    try:
        signer = read_key(converted_key(files.get(_SIGNER, ""))).public_key()
    except ValueError:  # said of sa.key itself
        return
    if signer not in verifiers:
        yield refusal(_VERIFIERS, f"does not have the public key of {_SIGNER}", "take both from the same control plane")
    elif len(verifiers) > 1:
        message = f"has {len(verifiers)} keys, and Talos takes only tokens signed with {_SIGNER}"
        cure = f"when no token of the others is in use any more, leave only the key of {_SIGNER} in this copy"
        yield refusal(_VERIFIERS, message, cure)
