"""Convert encryption at rest, so that the kubeadm and Talos API servers can read each other's Secrets.

An API server writes with an entry's first provider, and reads with all of them. So every server must be able to read
with a key before any writes with it, and a key can go only after its objects have been rewritten.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, count
from typing import Any, override

from talos_stacks.findings import join_names
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ENCRYPTION, OVERLAP, ConversionBuilder
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented, SecretReference

_SECRETS = ("secrets",)
_WILDCARDS = frozenset(("*.", "*.*"))
"""The wildcards that cover Secrets."""
_KMS = "kms"
_RESTART = "on every control plane node, one at a time, and restart its API server"
_MANUAL = "docs/how-to/migrate-from-kubeadm.md#encrypted-clusters"
_KUBESPRAY_FILE = "/secrets_encryption.yaml"
_SECRETBOX_PATH = ("cluster", "secretboxEncryptionSecret")
_REASON = "the kubeadm API servers can decrypt Secrets only with their own keys"


@dataclass(frozen=True)
class Key:
    """One key of a provider. ``identity`` has no name, and ``kms`` has the name of its plugin."""

    provider: str
    name: str = ""
    secret: str = field(default="", repr=False)

    @override
    def __str__(self) -> str:
        """Return the provider and the name, as in ``secretbox key2``."""
        return f"{self.provider} {self.name}".strip()


_PLAINTEXT = Key(IDENTITY)
_NEW_KEY = Key("secretbox", SECRETBOX_KEY)
FIELD_KEYS = (str(_NEW_KEY), "aescbc key1")
"""The keys that Talos can use before 1.14, and only for Secrets. etcd stores a key's name with each object."""


@dataclass(frozen=True)
class Entry:
    """An item of the file's ``resources``. ``unreadable`` has those of its keys that Talos cannot use."""

    resources: tuple[str, ...]
    keys: tuple[Key, ...]
    unreadable: tuple[Key, ...] = ()

    @property
    def kept(self) -> tuple[Key, ...]:
        """The keys that remain after the change, with the one that writes first."""
        if not self.unreadable:
            return self.keys
        usable = tuple(key for key in self.keys if key not in self.unreadable)
        if self.keys[0] in usable:
            return usable
        if encrypting := [key for key in usable if key != _PLAINTEXT]:
            return tuple(dict.fromkeys((encrypting[0], *usable)))
        return (_NEW_KEY, *usable)

    @override
    def __str__(self) -> str:
        """Return the resources and the keys, without a secret."""
        return f"[{', '.join(self.resources)}: {', '.join(map(str, self.keys))}]"


@dataclass(frozen=True)
class _PlaintextEntry(Entry):
    """An entry for resources that Talos cannot decrypt with any key."""

    @property
    @override
    def kept(self) -> tuple[Key, ...]:
        return (_PLAINTEXT,)


def read_entries(document: Mapping[str, Any]) -> list[Entry]:
    return [
        Entry(tuple(item.get("resources") or ()), tuple(_keys(item["providers"])) or (_PLAINTEXT,))
        for item in document["resources"]
    ]


def _keys(providers: Sequence[Mapping[str, Any]]) -> Iterator[Key]:
    for entry in providers:
        for provider, settings in entry.items():
            keys = (settings or {}).get("keys") or ()
            yield from (Key(provider, str(key.get("name")), str(key.get("secret"))) for key in keys)
            if not keys:
                yield Key(provider, str((settings or {}).get("name") or ""))


def for_document(entries: Sequence[Entry]) -> list[Entry]:
    """Mark what a KubeEtcdEncryptionConfig cannot use: KMS, whose plugin and socket are on the old machines."""
    return [replace(entry, unreadable=tuple(key for key in entry.keys if key.provider == _KMS)) for entry in entries]


def _for_fields(entries: Sequence[Entry]) -> list[Entry]:
    """Mark what Talos cannot read before 1.14. Secrets get an entry of their own, which comes first."""
    result: list[Entry] = []
    if keys := _keys_for_secrets(entries):
        first_by_name = {str(key): key for key in reversed(keys)}
        usable = [first_by_name.get(name) for name in (*FIELD_KEYS, IDENTITY)]
        result.append(Entry(_SECRETS, keys, tuple(key for key in keys if key not in usable)))
    for entry in entries:
        if resources := tuple(name for name in entry.resources if name not in _SECRETS):
            encrypting = tuple(key for key in entry.keys if key != _PLAINTEXT)
            result.append(_PlaintextEntry(resources, entry.keys, encrypting))
    return result


def _keys_for_secrets(entries: Sequence[Entry]) -> tuple[Key, ...]:
    """Return the keys of all entries that name Secrets, or else those of the first wildcard that covers them."""
    matching = [entry for entry in entries if "secrets" in entry.resources]
    if not matching:
        matching = [entry for entry in entries if _WILDCARDS.intersection(entry.resources)][:1]
    return tuple(dict.fromkeys(key for entry in matching for key in entry.keys))


def _describe_problems(entries: Sequence[Entry]) -> list[str]:
    """Return each reason why Talos cannot read the cluster's data."""
    problems = []
    for entry in entries:
        if entry.unreadable and isinstance(entry, _PlaintextEntry):
            problems.append("encrypts resources other than Secrets")
        else:
            problems += (f"encrypts with {key.provider} and {key.name or 'no key'}" for key in entry.unreadable)
    return list(dict.fromkeys(problems))


def _describe_steps(entries: Sequence[Entry]) -> str:
    """Return the numbered steps after which Talos can read everything, and during which every API server can."""
    reading = [replace(entry, keys=tuple(dict.fromkeys((*entry.keys, *entry.kept)))) for entry in entries]
    writing = [replace(entry, keys=tuple(dict.fromkeys((*entry.kept, *entry.keys)))) for entry in entries]
    final = [replace(entry, keys=entry.kept) for entry in entries]
    changed = [entry for entry in entries if entry.unreadable]
    first = f"set the file's entries to {_format(reading)} {_RESTART}"
    if any(_NEW_KEY in entry.kept for entry in changed):
        first += f" (generate the secret of {_NEW_KEY} once, with `head -c 32 /dev/urandom | base64`)"
    steps = [first]
    if [entry.keys[0] for entry in writing] != [entry.keys[0] for entry in reading]:
        steps.append(f"reorder the providers to {_format(writing)} in the same way")
    steps.append(f"rewrite every object of these resources with `{_rewrite_command(changed)}`")
    steps.append(f"only then remove the old keys in the same way, which leaves {_format(final)}")
    text = "; ".join(f"({number}) {step}" for number, step in enumerate(steps, 1))
    decrypted = [", ".join(entry.resources) for entry in changed if entry.kept[0] == _PLAINTEXT]
    if decrypted:
        text += f"; this leaves {', '.join(decrypted)} unencrypted"
    return f"{text}; keep the old keys for as long as you keep older etcd snapshots"


def _format(entries: Sequence[Entry]) -> str:
    return " ".join(map(str, entries))


def _rewrite_command(entries: Sequence[Entry]) -> str:
    resources = " ".join(dict.fromkeys(name for entry in entries for name in entry.resources))
    if "*" in resources:
        resources = "$(kubectl api-resources --verbs=list,update -o name)"
    return f"for r in {resources}; do kubectl get $r -A -o json | kubectl replace -f -; done"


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
    marked = for_document(entries) if encrypts_in_steps(talos) else _for_fields(entries)
    if problems := _describe_problems(marked):
        message = f"{join_names(problems)}, which Talos cannot read"
        out.reject(argument.location, argument.value, message, _hint(argument, entries, marked))
        return
    keys = [key for entry in entries for key in entry.keys if key.provider != IDENTITY]
    if not keys:
        disable(existing, talos, out)
    elif encrypts_in_steps(talos):
        _convert_to_document(entries, keys, argument, out)
    else:
        _convert_to_fields({key.provider for key in keys}, argument, out)


def _hint(argument: Argument, entries: Sequence[Entry], marked: Sequence[Entry]) -> str:
    hint = _describe_steps(marked)
    if argument.value.endswith(_KUBESPRAY_FILE):
        hint += ", and never run Kubespray after step 1, because it would overwrite the file"
    if not _describe_problems(for_document(entries)):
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
        path, remark = ("cluster", setting), f"from the stack secret {secret}"
        out.copy(argument.location, argument.value, CONTROL_PLANES, path, SecretReference(secret), why, remark=remark)
    if "secretbox" not in providers:
        out.patch(OVERLAP, _SECRETBOX_PATH, {"$patch": "delete"}, f"Talos's key is removed because {_REASON}.")
    out.stack.setdefault("waivers", []).append({"check": "machine-secrets", "reason": _REASON})
