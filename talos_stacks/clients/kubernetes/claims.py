"""Find the objects whose deletion would delete a PersistentVolumeClaim too."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.clients.kubernetes.objects import Objects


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
