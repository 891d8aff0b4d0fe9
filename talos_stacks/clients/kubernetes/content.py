"""What is deleted along with a Namespace or a CustomResourceDefinition: everything in it."""

from collections.abc import AsyncIterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.objects import Object

_MADE_BY_KUBERNETES = frozenset((("ConfigMap", "kube-root-ca.crt"), ("ServiceAccount", "default")))
_PASSING = frozenset(("Endpoints", "Event", "Lease", "PodMetrics"))
"""What follows from other objects, or is written all the time."""


async def held(client: Client, found: Object) -> str:
    """Name something that an object holds and that would be lost with it; empty where there is nothing.

    What belongs to another object, or is going already, does not count.
    """
    match found["kind"]:
        case "Namespace":
            paths = _within(client, found["metadata"]["name"])
        case "CustomResourceDefinition":
            paths = _instances(found)
        case _:
            return ""
    try:
        async for kind, path in paths:
            for item in (await client.get(path)).get("items", ()):
                if _counts(kind, item["metadata"]):
                    return f"{kind} {item['metadata']['name']}"
    except KubernetesError as error:
        if error.status is None:
            raise
        return f"what {error.reason or error.status} keeps from being seen"
    return ""


async def _within(client: Client, namespace: str) -> AsyncIterator[tuple[str, str]]:
    groups = (await client.get("/apis"))["groups"]
    for root in ("/api/v1", *(f"/apis/{each['preferredVersion']['groupVersion']}" for each in groups)):
        for each in (await client.get(root))["resources"]:
            if each["namespaced"] and "list" in each["verbs"] and each["kind"] not in _PASSING:
                yield each["kind"], f"{root}/namespaces/{namespace}/{each['name']}"


async def _instances(definition: Object) -> AsyncIterator[tuple[str, str]]:
    spec = definition["spec"]
    for version in [each["name"] for each in spec["versions"] if each["served"]][:1]:
        yield spec["names"]["kind"], f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"


def _counts(kind: str, metadata: Mapping[str, Any]) -> bool:
    own = (kind, metadata["name"]) in _MADE_BY_KUBERNETES
    return not (own or metadata.get("ownerReferences") or metadata.get("deletionTimestamp"))
