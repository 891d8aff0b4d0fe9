"""Encryption at rest: what both kinds of API servers can read while they share one etcd."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.compatibility import ENCRYPTION_IN_STEPS
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, OVERLAP, Transcript
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.migration.yaml_writer import Noted, Secret
from talos_stacks.versions import Version

_KEYS = {"secretbox": ("key2", "secretboxEncryptionSecret"), "aescbc": ("key1", "aescbcEncryptionSecret")}
"""Providers that Talos has: the name that the key has there, which is stored with each Secret, and where it is set."""
_PLACE = ("cluster", "secretboxEncryptionSecret")
_REASON = "kubeadm's API servers read only what their own keys have encrypted"


def none(existing: Existing, talos: Version, out: Transcript) -> None:
    """Let Talos's API servers encrypt nothing while others live that do not have the key."""
    why = (
        "kubeadm's API servers could not read what Talos's encrypt. When the last one is gone: docs/kubeadm.md,",
        "Encryption at rest.",
    )
    word = "reads" if talos.contract >= ENCRYPTION_IN_STEPS else "none"
    out.stack.setdefault("apiServer", {})["encryption"] = Noted(word, why)
    place = existing.configuration.place("apiServer", "extraArgs", "encryption-provider-config")
    out.change(place, "", "Secrets are not encrypted in etcd, as now, until the last kubeadm control plane is gone")


def carry(existing: Existing, argument: Argument, talos: Version, out: Transcript) -> None:
    """Take kubeadm's own key where Talos can have it; without it no Secret can be read, so this cannot be waived."""
    found = existing.document("EncryptionConfiguration", argument, "", out)
    if found is None:
        return
    wrong = next(_not_portable(found), "")
    if wrong:
        cure = "encrypt with a secretbox key named key2, or write identity first; then write all Secrets again"
        out.refuse(argument.place, argument.value, f"{wrong}, which Talos cannot read", cure)
        return
    providers = {name for resource in found["resources"] for each in resource["providers"] for name in each}
    if providers == {"identity"}:
        none(existing, talos, out)
        return
    for provider in sorted(providers & _KEYS.keys()):
        _, setting = _KEYS[provider]
        secret = f"kubeadm{setting[0].upper()}{setting[1:]}"
        why = f"Secrets are encrypted with this {provider} key, and cannot be read without: it stays."
        out.patch(CONTROL_PLANES, ("cluster", setting), Secret(secret), why)
        out.carry(argument.place, argument.value, f"cluster.{setting}, from the secret {secret} of the stack")
    if "secretbox" not in providers:
        out.patch(OVERLAP, _PLACE, {"$patch": "delete"}, f"{_REASON}, and this one is Talos's.")
    _waive(out)


def _not_portable(found: Mapping[str, Any]) -> Iterator[str]:
    for resource in found.get("resources") or [{}]:
        if resource.get("resources") != ["secrets"]:
            yield "encrypts more than Secrets"
        for provider in resource.get("providers") or ():
            for name, settings in provider.items():
                names = [key.get("name") for key in (settings or {}).get("keys") or ()]
                if name != "identity" and (name not in _KEYS or names != [_KEYS[name][0]]):
                    yield f"encrypts by {name} with {', '.join(map(str, names)) or 'no key'}"


def _waive(out: Transcript) -> None:
    waiver = {"check": "machine-secrets", "reason": _REASON}
    out.stack.setdefault("waivers", []).append(waiver)
