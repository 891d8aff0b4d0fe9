"""Objects of any kind: which one is meant, and where the API has it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, unless_not_found

Object = Mapping[str, Any]
"""An object as the API shows it."""


@dataclass(frozen=True, order=True)
class Reference:
    """An object, whatever the version of its group. ``namespace`` is empty for one of the whole cluster."""

    kind: str
    namespace: str
    name: str
    group: str = ""

    def __str__(self) -> str:
        """``ConfigMap default/hello``."""
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}"


@dataclass(frozen=True)
class Resource:
    """Where the API has the objects of a kind: ``root`` is that of its group and version."""

    root: str
    plural: str
    namespaced: bool

    def path(self, namespace: str = "", name: str = "") -> str:
        """Return the path of an object, of a namespace's, or of all."""
        within = f"/namespaces/{namespace}" if self.namespaced and namespace else ""
        return f"{self.root}{within}/{self.plural}{f'/{name}' if name else ''}"


class Objects:
    """Finds objects by what they say of themselves. Remembers which kinds the API has. Raises KubernetesError."""

    def __init__(self, client: Client) -> None:
        """Ask nothing yet."""
        self._client = client
        self._kinds: dict[str, dict[str, Resource]] = {}

    async def resource(self, group: str, kind: str, version: str = "") -> Resource | None:
        """Return where a kind is, in the first version that has it if none is given; None where there is none."""
        for each in [version] if version else await self._versions(group):
            root = f"/apis/{group}/{each}" if group else f"/api/{each}"
            if kind not in self._kinds.get(root, {}):
                self._kinds[root] = await self._listed(root)
            if found := self._kinds[root].get(kind):
                return found
        return None

    async def place(self, wanted: Object) -> tuple[Reference, Resource | None]:
        """Return which object a manifest means, and where it is; None where the API does not know its kind."""
        group, _, version = str(wanted.get("apiVersion", "")).rpartition("/")
        kind, metadata = str(wanted.get("kind", "")), wanted.get("metadata") or {}
        resource = await self.resource(group, kind, version)
        namespace = metadata.get("namespace") or "default"
        in_one = resource.namespaced if resource else "namespace" in metadata
        return Reference(kind, namespace if in_one else "", str(metadata.get("name", "")), group), resource

    async def get(self, path: str) -> Object | None:
        """Return an object, None where there is none."""
        with unless_not_found():
            return await self._client.get(path)
        return None

    async def _versions(self, group: str) -> list[str]:
        if not group:
            return ["v1"]
        found = await self.get(f"/apis/{group}") or {}
        return [each["version"] for each in found.get("versions", ())]

    async def _listed(self, root: str) -> dict[str, Resource]:
        listed = (await self.get(root) or {}).get("resources", ())
        return {
            each["kind"]: Resource(root, each["name"], each["namespaced"]) for each in listed if "/" not in each["name"]
        }
