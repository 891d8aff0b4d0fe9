"""Find what Talos cannot read in an EncryptionConfiguration, and the steps that replace it in a running cluster.

An API server writes with an entry's first provider, and reads with all of them. So every server must be able to read
with a key before any writes with it, and a key can go only after its objects have been rewritten.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.machinery.encryption import IDENTITY
from talos_stacks.machinery.fields import SECRETBOX_KEY

_SECRETS = ("secrets",)
_WILDCARDS = frozenset(("*.", "*.*"))
"""The wildcards that cover Secrets."""
_KMS = "kms"
_RESTART = "on every control plane node, one at a time, and restart its API server"


@dataclass(frozen=True)
class Key:
    """One key of a provider. ``identity`` has no name, and ``kms`` has the name of its plugin."""

    provider: str
    name: str = ""
    secret: str = field(default="", repr=False)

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

    def __str__(self) -> str:
        """Return the resources and the keys, without a secret."""
        return f"[{', '.join(self.resources)}: {', '.join(map(str, self.keys))}]"


@dataclass(frozen=True)
class _PlaintextEntry(Entry):
    """An entry for resources that Talos cannot decrypt with any key."""

    @property
    def kept(self) -> tuple[Key, ...]:
        return (_PLAINTEXT,)


def read_entries(document: Mapping[str, Any]) -> list[Entry]:
    """Return the entries of an EncryptionConfiguration."""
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


def for_fields(entries: Sequence[Entry]) -> list[Entry]:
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
    keys: list[Key] = []
    for entry in matching:
        keys += entry.keys
    return tuple(dict.fromkeys(keys))


def describe_problems(entries: Sequence[Entry]) -> list[str]:
    """Return each reason why Talos cannot read the cluster's data."""
    problems = []
    for entry in entries:
        if entry.unreadable and isinstance(entry, _PlaintextEntry):
            problems.append("encrypts resources other than Secrets")
        else:
            problems += (f"encrypts with {key.provider} and {key.name or 'no key'}" for key in entry.unreadable)
    return list(dict.fromkeys(problems))


def describe_steps(entries: Sequence[Entry]) -> str:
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
    names: list[str] = []
    for entry in entries:
        names += entry.resources
    resources = " ".join(dict.fromkeys(names))
    if "*" in resources:
        resources = "$(kubectl api-resources --verbs=list,update -o name)"
    return f"for r in {resources}; do kubectl get $r -A -o json | kubectl replace -f -; done"
