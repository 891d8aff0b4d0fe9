"""Delete objects that Talos created and no manifest has anymore, unless others own them or would lose data."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, ownership
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference, find_claim_owners, find_contained_object
from talos_stacks.clients.kubernetes.ownership import external_owner
from talos_stacks.lifecycle.manifests.apply import describe_rejection
from talos_stacks.lifecycle.manifests.spec import DATA_KINDS

_LAST = {"CustomResourceDefinition": 1, "Namespace": 2}
"""The deletion order: kinds that contain other objects come last."""
_DELETE_BY_HAND = "to erase the data, delete the object with kubectl"


@dataclass
class PruneResult:
    """The result of pruning the inventory's objects that no manifest has."""

    deleted: list[Reference] = field(default_factory=list)
    kept: dict[Reference, str] = field(default_factory=dict)
    """The objects that were only dropped from the inventory, each with the reason."""


class Pruner:
    """Prunes through one API server. Methods raise KubernetesError."""

    def __init__(
        self, client: Client, objects: Objects, desired: Collection[Reference], inventories: Collection[str]
    ) -> None:
        """``desired`` has the objects to keep, and ``inventories`` names the inventories to prune."""
        self._inventories = inventories
        self._client = client
        self._objects = objects
        self._desired = frozenset(desired)
        self._claim_owners: dict[str, str] | None = None

    async def dry_run(self) -> list[Reference]:
        return [
            reference
            for reference in await self._unlisted()
            if (located := await self._locate(reference)) and not await self._reason_to_keep(located[1])
        ]

    async def run(self) -> PruneResult:
        """Delete the unlisted objects, and drop them from the inventory whether or not they could be deleted."""
        result, unlisted = PruneResult(), await self._unlisted()
        for reference in unlisted:
            located = await self._locate(reference)
            if located is None:
                continue
            path, live = located
            if reason := await self._reason_to_keep(live) or await self._delete(path, live):
                result.kept[reference] = reason
            else:
                result.deleted.append(reference)
        for name in self._inventories:
            await ownership.write_inventory(
                self._client, name, remove={*unlisted} & await ownership.read_inventory(self._client, name)
            )
        return result

    async def _delete(self, path: str, live: Object) -> str:
        """Delete an object. Return why Kubernetes permanently rejected that, or an empty string."""
        try:
            await self._client.delete(path, live["metadata"]["uid"])
        except KubernetesError as error:
            if error.is_transient:
                raise
            return describe_rejection(error)
        return ""

    async def _unlisted(self) -> list[Reference]:
        entries = [await ownership.read_inventory(self._client, name) for name in self._inventories]
        stale = set[Reference]().union(*entries) - self._desired
        return sorted(stale, key=lambda reference: (_LAST.get(reference.kind, 0), reference))

    async def _locate(self, reference: Reference) -> tuple[str, Object] | None:
        """Return the API path and the live object, or None if the object is gone."""
        resource = await self._objects.resource(reference.group, reference.kind)
        if resource is None:
            return None
        # Talos 1.13 recorded a cluster-scoped object with a namespace if its manifest had one.
        if not resource.namespaced and replace(reference, namespace="") in self._desired:
            return None
        path = resource.path(reference.namespace, reference.name)
        live = await self._objects.get(path)
        return (path, live) if live and not live["metadata"].get("deletionTimestamp") else None

    async def _reason_to_keep(self, live: Object) -> str:
        """Return why an object must be kept, or an empty string if it belongs to Talos alone."""
        if other := external_owner(live):
            return f"{other} manages it"
        if others := ownership.other_managers(live):
            return f"{', '.join(others)} took it over"
        annotations = live["metadata"].get("annotations") or {}
        if annotations.get("helm.sh/resource-policy") == "keep":
            return "its chart asks for that with helm.sh/resource-policy"
        if live["kind"] in DATA_KINDS:
            return f"it holds data; {_DELETE_BY_HAND}"
        if self._claim_owners is None:
            self._claim_owners = await find_claim_owners(self._objects)
        if claim := self._claim_owners.get(live["metadata"]["uid"]):
            return f"it owns the claim {claim}, which would be deleted too; {_DELETE_BY_HAND}"
        inside = await find_contained_object(self._client, live)
        return f"it contains {inside}, which would be deleted too" if inside else ""
