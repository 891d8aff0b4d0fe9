"""Find objects that deleting a Namespace or a CustomResourceDefinition would delete too."""

from collections.abc import AsyncIterator, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.objects import Object

_CREATED_BY_KUBERNETES = frozenset((("ConfigMap", "kube-root-ca.crt"), ("ServiceAccount", "default")))
_TRANSIENT_KINDS = frozenset(("Endpoints", "Event", "Lease", "PodMetrics"))
"""Kinds that are derived from other objects, or rewritten constantly."""


async def find_contained_object(client: Client, parent: Object) -> str:
    """Name one object that would be deleted together with ``parent``, or return an empty string.

    Objects that are already being deleted are ignored, and so are those that have an owner, except for claims.
    """
    match parent["kind"]:
        case "Namespace":
            paths = _namespaced_lists(client, parent["metadata"]["name"])
        case "CustomResourceDefinition":
            paths = _custom_resource_lists(parent)
        case _:
            return ""
    try:
        async for kind, path in paths:
            for item in (await client.get(path)).get("items", ()):
                if _is_user_object(kind, item["metadata"]):
                    return f"{kind} {item['metadata']['name']}"
    except KubernetesError as error:
        if error.status in (None, HTTPStatus.TOO_MANY_REQUESTS):  # an API server that has just started sends 429
            raise
        return f"objects that cannot be listed ({error.reason or error.status})"
    return ""


async def _namespaced_lists(client: Client, namespace: str) -> AsyncIterator[tuple[str, str]]:
    groups = (await client.get("/apis"))["groups"]
    for root in ("/api/v1", *(f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups)):
        for resource in (await client.get(root))["resources"]:
            if resource["namespaced"] and "list" in resource["verbs"] and resource["kind"] not in _TRANSIENT_KINDS:
                yield resource["kind"], f"{root}/namespaces/{namespace}/{resource['name']}"


async def _custom_resource_lists(definition: Object) -> AsyncIterator[tuple[str, str]]:
    spec = definition["spec"]
    for version in [entry["name"] for entry in spec["versions"] if entry["served"]][:1]:
        yield spec["names"]["kind"], f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"


def _is_user_object(kind: str, metadata: Mapping[str, Any]) -> bool:
    is_builtin = (kind, metadata["name"]) in _CREATED_BY_KUBERNETES
    is_derived = metadata.get("ownerReferences") and kind != "PersistentVolumeClaim"
    return not (is_builtin or is_derived or metadata.get("deletionTimestamp"))
