"""Convert encryption at rest, so that the kubeadm and Talos API servers can read each other's Secrets."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain, count
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ENCRYPTION, OVERLAP, ConversionBuilder
from talos_stacks.migration.kubeadm.encryption_steps import (
    FIELD_KEYS,
    Entry,
    Key,
    describe_problems,
    describe_steps,
    for_document,
    for_fields,
    read_entries,
)
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented, SecretReference

_MANUAL = "docs/reference/kubeadm-migration.md#encrypted-clusters"
_KUBESPRAY_FILE = "/secrets_encryption.yaml"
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
    """Reuse kubeadm's keys if Talos supports them. This cannot be waived, because objects would be unreadable."""
    document = existing.document("EncryptionConfiguration", argument, "", out)
    if document is None:
        return
    entries = read_entries(document)
    marked = for_document(entries) if encrypts_in_steps(talos) else for_fields(entries)
    if problems := describe_problems(marked):
        message = f"{join_names(problems)}, which Talos cannot read"
        out.reject(argument.location, argument.value, message, _hint(argument, entries, marked))
        return
    keys = [key for key in _all_keys(entries) if key.provider != IDENTITY]
    if not keys:
        disable(existing, talos, out)
    elif encrypts_in_steps(talos):
        _convert_to_document(entries, keys, argument, out)
    else:
        _convert_to_fields({key.provider for key in keys}, argument, out)


def _all_keys(entries: Sequence[Entry]) -> Iterator[Key]:
    for entry in entries:
        yield from entry.keys


def _hint(argument: Argument, entries: Sequence[Entry], marked: Sequence[Entry]) -> str:
    hint = describe_steps(marked)
    if argument.value.endswith(_KUBESPRAY_FILE):
        hint += ", and never run Kubespray after step 1, because it would overwrite the file"
    if not describe_problems(for_document(entries)):
        hint = f"pass `--talos {DEFAULT_TALOS}`, which takes the file as it is but needs etcd 3.6, or else {hint}"
    return f"{hint} ({_MANUAL})"


def _convert_to_document(
    entries: Sequence[Entry], keys: Sequence[Key], argument: Argument, out: ConversionBuilder
) -> None:
    """Give the Talos API servers the same entries in the same order. Each key becomes a stack secret."""
    names: dict[Key, str] = {}
    for key in dict.fromkeys(keys):
        names[key] = _secret_name(key, names.values())
        out.carry(argument.location, argument.value, f"{ENCRYPTION_KIND}, {key} from the stack secret {names[key]}")
    resources = [
        {"resources": list(entry.resources), "providers": [_provider(key, names) for key in entry.keys]}
        for entry in entries
    ]
    why = "Keep this patch and its stack secrets. Existing objects cannot be read without these keys and their names."
    out.patch(ENCRYPTION, ("apiVersion",), "v1alpha1")
    out.patch(ENCRYPTION, ("kind",), ENCRYPTION_KIND)
    out.patch(ENCRYPTION, ("config",), {"resources": resources}, why)
    note = f"A patch has the cluster's own {ENCRYPTION_KIND}, so Talos's key is not used."
    out.stack.setdefault("apiServer", {})["encryption"] = Commented("custom", (note,))


def _provider(key: Key, names: Mapping[Key, str]) -> dict[str, Any]:
    if key.provider == IDENTITY:
        return {IDENTITY: {}}
    return {key.provider: {"keys": [{"name": key.name, "secret": SecretReference(names[key])}]}}


def _secret_name(key: Key, taken: Collection[str]) -> str:
    """Name a key's stack secret after its provider and name. Two entries may use one name for different keys."""
    words = re.findall("[A-Za-z0-9]+", str(key))
    if str(key) in FIELD_KEYS:
        words = [key.provider, "encryption", "secret"]
    base = "kubeadm" + "".join(word.capitalize() for word in words)
    candidates = chain([base], (f"{base}No{number}" for number in count(2)))
    return next(name for name in candidates if name not in taken)


def _convert_to_fields(providers: Collection[str], argument: Argument, out: ConversionBuilder) -> None:
    for provider in sorted(providers):
        setting = f"{provider}EncryptionSecret"
        secret = f"kubeadm{provider.capitalize()}EncryptionSecret"
        why = f"Keep this {provider} key. Existing Secrets are encrypted with it and cannot be read without it."
        out.patch(CONTROL_PLANES, ("cluster", setting), SecretReference(secret), why)
        out.carry(argument.location, argument.value, f"cluster.{setting}, from the stack secret {secret}")
    if "secretbox" not in providers:
        out.patch(OVERLAP, _SECRETBOX_PATH, {"$patch": "delete"}, f"Talos's key is removed because {_REASON}.")
    _add_waiver(out)


def _add_waiver(out: ConversionBuilder) -> None:
    waiver = {"check": "machine-secrets", "reason": _REASON}
    out.stack.setdefault("waivers", []).append(waiver)
