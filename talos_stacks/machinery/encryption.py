"""Configure and inspect encryption at rest: the keys with which the API server reads and writes Secrets."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.documents import Document, document
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.secrets import Bundle
from talos_stacks.machinery.structure import Release
from talos_stacks.releases.talos_features import encrypts_in_steps

ENCRYPTION_KIND = "KubeEtcdEncryptionConfig"
IDENTITY = "identity"
"""The provider that reads and writes unencrypted data."""
_FIELDS = {"secretboxEncryptionSecret": f"secretbox {SECRETBOX_KEY}", "aescbcEncryptionSecret": "aescbc key1"}
_SECRETS = frozenset(("secrets", "*.", "*.*"))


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
    still read unencrypted ones.
    """
    cluster = next(base.values["cluster"] for base in documents if "cluster" in base.values)
    if mode == "writes" and "secretboxEncryptionSecret" in cluster:  # Talos adds the identity provider itself
        return documents
    cluster.pop("secretboxEncryptionSecret", None)
    others = [base for base in documents if base.kind != ENCRYPTION_KIND]
    if not encrypts_in_steps(release):  # no such document yet; without a key, Talos uses identity
        return others
    keys = providers_of(bundle)
    plain: dict[str, Any] = {IDENTITY: {}}
    config = encryption_config({"none": [plain], "reads": [plain, *keys], "writes": [*keys, plain]}[mode])
    return [*others, document(ENCRYPTION_KIND, config=config)]


def provider_names(configuration: Configuration) -> tuple[str, ...]:
    """Return the names of the providers that read Secrets, such as "secretbox key2". The first one also writes."""
    for encryption in configuration.of_kind(ENCRYPTION_KIND):
        for resource in encryption.values.get("config", {}).get("resources") or ():
            if _SECRETS.intersection(resource.get("resources") or ()):
                return tuple(_provider_names(resource.get("providers") or ())) or (IDENTITY,)
        return (IDENTITY,)
    return (*(name for field, name in _FIELDS.items() if configuration.find("cluster", field)), IDENTITY)


def _provider_names(entries: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    for provider, settings in ((name, settings) for entry in entries for name, settings in entry.items()):
        keys = [f"{provider} {key.get('name')}" for key in (settings or {}).get("keys") or ()]
        yield from keys or [provider]
