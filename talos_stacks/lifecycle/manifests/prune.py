"""What Talos has made and no manifest has any more: deleted, unless somebody else keeps it or would lose by it."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, inventory, managers
from talos_stacks.clients.kubernetes.content import held
from talos_stacks.clients.kubernetes.gitops import keeper
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.lifecycle.manifests.errors import passes, why

_LAST = {"CustomResourceDefinition": 1, "Namespace": 2}
"""What holds others goes after them."""


@dataclass
class Unlisted:
    """What came of objects in the inventory that no manifest has."""

    deleted: list[Reference] = field(default_factory=list)
    stays: dict[Reference, str] = field(default_factory=dict)
    """Why an object is left as it is: Talos has forgotten it."""


class Pruning:
    """Speaks to one API server; raises KubernetesError."""

    def __init__(self, client: Client, objects: Objects, wanted: Collection[Reference]) -> None:
        """Ask nothing yet; ``wanted`` is what manifests have."""
        self._client = client
        self._objects = objects
        self._wanted = frozenset(wanted)

    async def look(self) -> list[Reference]:
        """Return what would be deleted, and change nothing."""
        return [
            reference
            for reference in await self._unlisted()
            if (found := await self._found(reference)) and not await self._kept(found[1])
        ]

    async def run(self) -> Unlisted:
        """Delete it. What is gone, or stays with others, leaves the inventory."""
        result, unlisted = Unlisted(), await self._unlisted()
        for reference in unlisted:
            found = await self._found(reference)
            if found is None:
                continue
            path, live = found
            if reason := await self._kept(live) or await self._deleted(path, live):
                result.stays[reference] = reason
            else:
                result.deleted.append(reference)
        await inventory.write(self._client, remove=unlisted)
        return result

    async def _deleted(self, path: str, live: Object) -> str:
        """Delete an object; say why it must not be."""
        try:
            await self._client.delete(path, live["metadata"]["uid"])
        except KubernetesError as error:
            if error.status is None or passes(error):
                raise
            return why(error)
        return ""

    async def _unlisted(self) -> list[Reference]:
        found = await inventory.read(self._client) - self._wanted
        return sorted(found, key=lambda each: (_LAST.get(each.kind, 0), each))

    async def _found(self, reference: Reference) -> tuple[str, Object] | None:
        """Return the path and the object, None where it is gone."""
        resource = await self._objects.resource(reference.group, reference.kind)
        if resource is None:
            return None
        # Talos 1.13 noted objects of the whole cluster with a namespace, if their manifest had one.
        if not resource.namespaced and replace(reference, namespace="") in self._wanted:
            return None
        path = resource.path(reference.namespace, reference.name)
        live = await self._objects.get(path)
        return (path, live) if live and not live["metadata"].get("deletionTimestamp") else None

    async def _kept(self, live: Object) -> str:
        """Say why an object stays; empty where it is Talos's alone."""
        if other := keeper(live):
            return f"{other} has it"
        if others := managers.others(live):
            return f"{', '.join(others)} took it over"
        inside = await held(self._client, live)
        return f"{inside} in it would be deleted too" if inside else ""
