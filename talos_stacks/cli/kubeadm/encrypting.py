"""Encryption at rest, when it is turned on for a cluster that has Secrets: they are written anew, once for each key."""

import hashlib
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import Any

from talos_stacks.clients.kubernetes import Client, unless_not_found
from talos_stacks.machineconfig.immutable_fields import ENCRYPTION_KEYS
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.encryption import IDENTITY, providers

NAMESPACE = "/api/v1/namespaces/kube-system"
_MARK = "talos-stacks.dev/secrets-encrypted-with"
"""An annotation of kube-system: which key all Secrets were written with."""


def fingerprint(configurations: Iterable[str]) -> str | None:
    """Return that of the keys that control planes encrypt with; empty where none has any, None where some have."""
    found = {_key(text) for text in configurations}
    if len(found) > 1:
        return None
    return "".join(hashlib.sha256(key.encode()).hexdigest()[:16] for key in found if key)


def _key(configuration: str) -> str:
    found = parse_configuration(configuration)
    if providers(found)[0] == IDENTITY:
        return ""
    return "\0".join(filter(None, (found.find("cluster", key) for key in ENCRYPTION_KEYS)))


def written_with(namespace: Mapping[str, Any]) -> str:
    """Return the fingerprint of the key that all Secrets were written with; empty where that was never done."""
    return str((namespace["metadata"].get("annotations") or {}).get(_MARK, ""))


async def write_anew(api: Client, key: str) -> int:
    """Have every Secret encrypted with the key that API servers write with now, and note that; return how many.

    An API server writes an object that does not change only where it is stored otherwise than it would be now, so this
    can be done again and again. Raises KubernetesError at the first that is refused.
    """
    paths = [path async for path in _secrets(api)]
    for path in paths:
        with unless_not_found():
            await api.merge(path, {})
    await api.merge(NAMESPACE, {"metadata": {"annotations": {_MARK: key}}})
    return len(paths)


async def _secrets(api: Client) -> AsyncIterator[str]:
    """Yield the path of every Secret."""
    query = {"limit": "500"}
    while True:
        page = await api.get("/api/v1/secrets", **query)
        for each in page["items"]:
            yield f"/api/v1/namespaces/{each['metadata']['namespace']}/secrets/{each['metadata']['name']}"
        if not (more := page["metadata"].get("continue")):
            return
        query["continue"] = more
