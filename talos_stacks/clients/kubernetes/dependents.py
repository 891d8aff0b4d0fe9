"""Find what a deletion would take along: the content of a Namespace or a CRD, and PersistentVolumeClaims."""

from collections.abc import AsyncIterator, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.objects import Object, Objects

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


async def find_claim_owners(objects: Objects) -> dict[str, str]:
    """Return a claim's ``namespace/name`` for the UID of each object with which Kubernetes would delete that claim.

    Such owners are an operator's database, or a StatefulSet with ``whenDeleted: Delete``, and their own owners. A claim
    of a Pod does not count, because that ephemeral volume is lost with every new Pod. Raises KubernetesError.
    """
    owners: dict[str, str] = {}
    for claim in (await objects.get("/api/v1/persistentvolumeclaims") or {}).get("items", ()):
        metadata = claim["metadata"]
        namespace = metadata["namespace"]
        pending = [owner for owner in metadata.get("ownerReferences") or () if owner["kind"] != "Pod"]
        while pending:
            owner = pending.pop()
            if owner["uid"] not in owners:
                owners[owner["uid"]] = f"{namespace}/{metadata['name']}"
                pending += await _owners_of(objects, owner, namespace)
    return owners


async def _owners_of(objects: Objects, owner: Mapping[str, Any], namespace: str) -> list[Any]:
    resource = await objects.resource(owner["apiVersion"].rpartition("/")[0], owner["kind"])
    live = await objects.get(resource.path(namespace, owner["name"])) if resource else None
    return list(live["metadata"].get("ownerReferences") or ()) if live else []
