"""Rewrite a cluster's existing Secrets after encryption at rest is enabled, once per key."""

import hashlib
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import Any

from talos_stacks.clients.kubernetes import Client, unless_not_found
from talos_stacks.machineconfig.immutable_fields import ENCRYPTION_KEYS
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, provider_names
from talos_stacks.machinery.fields import SECRETBOX_KEY

NAMESPACE = "/api/v1/namespaces/kube-system"
_KEY_ANNOTATION = "talos-stacks.dev/secrets-encrypted-with"
"""The annotation on kube-system that records the key that all Secrets were written with."""


def fingerprint(configurations: Iterable[str]) -> str | None:
    """Return the fingerprint of the control planes' encryption keys: "" if none has a key, None if they disagree."""
    keys = {_encryption_key(text) for text in configurations}
    if len(keys) > 1:
        return None
    return "".join(hashlib.sha256(key.encode()).hexdigest()[:16] for key in keys if key)


def _encryption_key(configuration: str) -> str:
    parsed = parse_configuration(configuration)
    writer = provider_names(parsed)[0]
    if writer == IDENTITY:
        return ""
    if writer != f"secretbox {SECRETBOX_KEY}" and parsed.of_kind(ENCRYPTION_KIND):
        return writer  # in a patch's own list, a new key needs a new name
    return "\0".join(filter(None, (parsed.find("cluster", key) for key in ENCRYPTION_KEYS)))


def recorded_fingerprint(namespace: Mapping[str, Any]) -> str:
    """Return the fingerprint of the key that all Secrets were written with, or "" if they were never rewritten."""
    return str((namespace["metadata"].get("annotations") or {}).get(_KEY_ANNOTATION, ""))


async def rewrite_secrets(api: Client, key: str) -> int:
    """Rewrite every Secret with the current key, record the key's fingerprint, and return the number of Secrets.

    This is safe to repeat, because the API server rewrites an unchanged object only if its stored form is outdated.
    Raises KubernetesError at the first Secret that is rejected.
    """
    paths = [path async for path in _secret_paths(api)]
    for path in paths:
        with unless_not_found():
            await api.merge(path, {})
    await api.merge(NAMESPACE, {"metadata": {"annotations": {_KEY_ANNOTATION: key}}})
    return len(paths)


async def _secret_paths(api: Client) -> AsyncIterator[str]:
    """Yield the path of every Secret."""
    query = {"limit": "500"}
    while True:
        page = await api.get("/api/v1/secrets", **query)
        for secret in page["items"]:
            yield f"/api/v1/namespaces/{secret['metadata']['namespace']}/secrets/{secret['metadata']['name']}"
        if not (token := page["metadata"].get("continue")):
            return
        query["continue"] = token
