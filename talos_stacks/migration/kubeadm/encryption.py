"""Convert encryption at rest, so that the kubeadm and Talos API servers can read each other's Secrets."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, OVERLAP, ConversionBuilder
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented, SecretReference
from talos_stacks.releases.talos_features import encrypts_in_steps
from talos_stacks.releases.versions import Version

_KEYS = {"secretbox": ("key2", "secretboxEncryptionSecret"), "aescbc": ("key1", "aescbcEncryptionSecret")}
"""The providers that Talos supports: its key name, which is stored with each Secret, and the machine config field."""
_SECRETBOX_PATH = ("cluster", "secretboxEncryptionSecret")
_REASON = "the kubeadm API servers can decrypt Secrets only with their own keys"


def disable(existing: SourceCluster, talos: Version, out: ConversionBuilder) -> None:
    """Keep Talos from encrypting Secrets while there are kubeadm API servers, which lack the key."""
    why = (
        "The kubeadm API servers could not read Secrets that Talos encrypts. After the last one is gone, see",
        "docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest.",
    )
    mode = "reads" if encrypts_in_steps(talos) else "none"
    out.stack.setdefault("apiServer", {})["encryption"] = Commented(mode, why)
    location = existing.configuration.location("apiServer", "extraArgs", "encryption-provider-config")
    out.change(location, "", "Secrets stay unencrypted in etcd until the last kubeadm control plane is gone")


def convert(existing: SourceCluster, argument: Argument, talos: Version, out: ConversionBuilder) -> None:
    """Reuse kubeadm's key if Talos supports it. This cannot be waived, because Secrets would be unreadable."""
    document = existing.document("EncryptionConfiguration", argument, "", out)
    if document is None:
        return
    problem = next(_incompatibilities(document), "")
    if problem:
        hint = "switch to a secretbox key named key2, or list identity first; then rewrite all Secrets"
        out.reject(argument.location, argument.value, f"{problem}, which Talos cannot read", hint)
        return
    providers = {name for resource in document["resources"] for entry in resource["providers"] for name in entry}
    if providers == {"identity"}:
        disable(existing, talos, out)
        return
    for provider in sorted(providers & _KEYS.keys()):
        _, setting = _KEYS[provider]
        secret = f"kubeadm{setting[0].upper()}{setting[1:]}"
        why = f"Keep this {provider} key. Existing Secrets are encrypted with it and cannot be read without it."
        out.patch(CONTROL_PLANES, ("cluster", setting), SecretReference(secret), why)
        out.carry(argument.location, argument.value, f"cluster.{setting}, from the stack secret {secret}")
    if "secretbox" not in providers:
        out.patch(OVERLAP, _SECRETBOX_PATH, {"$patch": "delete"}, f"Talos's key is removed because {_REASON}.")
    _add_waiver(out)


def _incompatibilities(document: Mapping[str, Any]) -> Iterator[str]:
    for resource in document.get("resources") or [{}]:
        if resource.get("resources") != ["secrets"]:
            yield "encrypts resources other than Secrets"
        for provider in resource.get("providers") or ():
            for name, settings in provider.items():
                names = [key.get("name") for key in (settings or {}).get("keys") or ()]
                if name != "identity" and (name not in _KEYS or names != [_KEYS[name][0]]):
                    yield f"encrypts with {name} and {', '.join(map(str, names)) or 'no key'}"


def _add_waiver(out: ConversionBuilder) -> None:
    waiver = {"check": "machine-secrets", "reason": _REASON}
    out.stack.setdefault("waivers", []).append(waiver)
