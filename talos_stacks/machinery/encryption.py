"""Encryption at rest: with which keys API servers read Secrets, and with which one they write them."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.compatibility import ENCRYPTION_IN_STEPS
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.documents import Document, document
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.secrets import Bundle
from talos_stacks.machinery.structure import Release
from talos_stacks.versions import Contract

ENCRYPTION = "KubeEtcdEncryptionConfig"
IDENTITY = "identity"
"""The provider that reads and writes what is not encrypted."""
_FIELDS = {"secretboxEncryptionSecret": f"secretbox {SECRETBOX_KEY}", "aescbcEncryptionSecret": "aescbc key1"}
_SECRETS = frozenset(("secrets", "*.", "*.*"))


def providers_of(bundle: Bundle) -> list[dict[str, Any]]:
    """Return those with the keys of a cluster, by the names that Talos always gave them: etcd holds these too.

    Talos's own generator writes a key for AES-CBC as one for secretbox, with which nothing old could be read.
    """
    keys = {
        "secretbox": (SECRETBOX_KEY, bundle.secretbox_encryption_secret),
        "aescbc": ("key1", bundle.aescbc_encryption_secret),
    }
    return [
        {provider: {"keys": [{"name": name, "secret": secret}]}} for provider, (name, secret) in keys.items() if secret
    ]


def config_of(providers: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return what the document says of Secrets; the first provider writes them."""
    return {"resources": [{"resources": ["secrets"], "providers": list(providers)}]}


def encrypting(documents: list[Document], how: str, bundle: Bundle, release: Release) -> list[Document]:
    """Return the base documents of a control plane with encryption at rest as a stack file wants it.

    `none` has no key, `reads` encrypts nothing and reads what is encrypted, `writes` encrypts and reads everything.
    """
    cluster = next(each.values["cluster"] for each in documents if "cluster" in each.values)
    if how == "writes" and "secretboxEncryptionSecret" in cluster:  # to which Talos adds identity
        return documents
    cluster.pop("secretboxEncryptionSecret", None)
    others = [each for each in documents if each.kind != ENCRYPTION]
    if Contract(*release[:2]) < ENCRYPTION_IN_STEPS:  # it knows no such document, and has identity without a key
        return others
    keys = providers_of(bundle)
    plain: dict[str, Any] = {IDENTITY: {}}
    config = config_of({"none": [plain], "reads": [plain, *keys], "writes": [*keys, plain]}[how])
    return [*others, document(ENCRYPTION, config=config)]


def providers(configuration: Configuration) -> tuple[str, ...]:
    """Return by name what a control plane reads Secrets with, such as `secretbox key2`; it writes with the first."""
    for found in configuration.of_kind(ENCRYPTION):
        for each in found.values.get("config", {}).get("resources") or ():
            if _SECRETS.intersection(each.get("resources") or ()):
                return tuple(_names(each.get("providers") or ())) or (IDENTITY,)
        return (IDENTITY,)
    return (*(name for field, name in _FIELDS.items() if configuration.find("cluster", field)), IDENTITY)


def _names(listed: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    for provider, settings in ((name, settings) for each in listed for name, settings in each.items()):
        keys = [f"{provider} {key.get('name')}" for key in (settings or {}).get("keys") or ()]
        yield from keys or [provider]
