"""Configure and inspect encryption at rest: the keys with which the API server reads and writes Secrets."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.documents import Document, document
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps
from talos_stacks.machinery.secrets import Bundle
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import get

ENCRYPTION_KIND = "KubeEtcdEncryptionConfig"
IDENTITY = "identity"
"""The provider that reads and writes unencrypted data."""
_FIELDS = {"secretboxEncryptionSecret": f"secretbox {SECRETBOX_KEY}", "aescbcEncryptionSecret": "aescbc key1"}


def providers_of(bundle: Bundle) -> list[dict[str, Any]]:
    """Return the providers for a cluster's keys, under Talos's usual key names, which etcd stores with the data.

    Talos's own generator writes an AES-CBC key as a secretbox key, which would make existing data unreadable.
    """
    keys = {
        "secretbox": (SECRETBOX_KEY, bundle.secretbox_encryption_secret),
        "aescbc": ("key1", bundle.aescbc_encryption_secret),
    }
    return [
        {provider: {"keys": [{"name": name, "secret": secret}]}} for provider, (name, secret) in keys.items() if secret
    ]


def encryption_config(providers: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the encryption config for Secrets. The first provider is used for writing."""
    return {"resources": [{"resources": ["secrets"], "providers": list(providers)}]}


def apply_encryption_mode(documents: list[Document], mode: str, bundle: Bundle, release: Release) -> list[Document]:
    """Apply an encryption-at-rest mode to the base documents of a control plane node.

    "none" configures no key. "reads" can decrypt Secrets but writes them unencrypted. "writes" encrypts them, and can
    still read unencrypted ones. "custom" leaves the whole document to a patch.
    """
    cluster = next(base.values["cluster"] for base in documents if "cluster" in base.values)
    if mode == "writes" and "secretboxEncryptionSecret" in cluster:  # Talos adds the identity provider itself
        return documents
    cluster.pop("secretboxEncryptionSecret", None)
    others = [base for base in documents if base.kind != ENCRYPTION_KIND]
    # An older release has no such document. Without a key, it uses identity.
    if mode == "custom" or not encrypts_in_steps(release):
        return others
    keys = providers_of(bundle)
    plain: dict[str, Any] = {IDENTITY: {}}
    config = encryption_config({"none": [plain], "reads": [plain, *keys], "writes": [*keys, plain]}[mode])
    return [*others, document(ENCRYPTION_KIND, config=config)]


def provider_names(configuration: Configuration, resource: str = "secrets") -> tuple[str, ...]:
    """Return the names of the providers that read a resource, such as "secretbox key2". The first one also writes."""
    patterns = {resource, f"*.{resource.partition('.')[2]}", "*.*"}
    for entry in _entries(configuration):
        if patterns.intersection(entry.get("resources") or ()):
            return tuple(_provider_names(entry.get("providers") or ())) or (IDENTITY,)
    if resource != "secrets" or configuration.of_kind(ENCRYPTION_KIND):
        return (IDENTITY,)
    return (*(name for field, name in _FIELDS.items() if configuration.find("cluster", field)), IDENTITY)


def listed_resources(configuration: Configuration) -> Iterator[str]:
    """Yield the resources and wildcards that the encryption document has an entry for."""
    for entry in _entries(configuration):
        yield from entry.get("resources") or ()


def document_keys(values: Mapping[str, Any]) -> dict[tuple[str, str], str]:
    """Return the secrets in an encryption document, by resource and by a name such as "secretbox key2"."""
    secrets: dict[tuple[str, str], str] = {}
    for entry in get(values, "config", "resources") or ():
        for name, secret in _named_secrets(entry.get("providers") or ()):
            for resource in entry.get("resources") or ():
                secrets.setdefault((resource, name), secret)
    return secrets


def _named_secrets(providers: Iterable[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    for entry in providers:
        for provider, settings in entry.items():
            for key in (settings or {}).get("keys") or ():
                yield f"{provider} {key.get('name')}", str(key.get("secret"))


def _entries(configuration: Configuration) -> Iterator[Mapping[str, Any]]:
    for encryption in configuration.of_kind(ENCRYPTION_KIND):
        yield from get(encryption.values, "config", "resources") or ()


def _provider_names(entries: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    for provider, settings in ((name, settings) for entry in entries for name, settings in entry.items()):
        keys = [f"{provider} {key.get('name')}" for key in (settings or {}).get("keys") or ()]
        yield from keys or [provider]
