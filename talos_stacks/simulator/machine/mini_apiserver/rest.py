"""Serve the requests for stored objects: get, list, create, merge patch, apply and delete."""

import json
import re
from dataclasses import dataclass
from typing import Self

from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.machine.mini_apiserver import operators, rbac, selectors
from talos_stacks.simulator.machine.mini_apiserver.objects import (
    NAMESPACE,
    Kind,
    Object,
    Objects,
    as_stored,
    merge_patch,
)
from talos_stacks.simulator.machine.mini_apiserver.status import failure

_PATH = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?/([^/]+)(?:/([^/]+))?")
_APPLY, _MERGE = "application/apply-patch+yaml", "application/merge-patch+json"
_VERBS = {
    ("GET", False): "list",
    ("POST", False): "create",
    ("GET", True): "get",
    ("PATCH", True): "patch",
    ("DELETE", True): "delete",
}
"""The verbs by HTTP method, and by whether the path names one object."""
VERBS = sorted(_VERBS.values())


@dataclass(frozen=True)
class Target:
    """What a path names. ``name`` is empty for a collection."""

    objects: Objects
    kind: Kind
    namespace: str
    name: str

    @classmethod
    async def of(cls, objects: Objects, path: str) -> Self | None:
        """Parse a path. Return None unless it belongs to a served kind."""
        if match := _PATH.fullmatch(path):
            root, namespace, plural, name = match.groups("")
            for kind in await objects.kinds():
                if (kind.root, kind.plural) == (root, plural):
                    return cls(objects, kind, namespace, name)
        return None

    async def serve(self, request: Request) -> Response:
        """Authorize and answer a request."""
        kind, verb = self.kind, _VERBS.get((request.method, bool(self.name)))
        if verb is None or (verb != "patch" and "dryRun" in request.query):
            return failure(405, f"this {request.method} request is not simulated")
        if not await rbac.is_allowed(self.objects, request, verb, kind, self.namespace, self.name):
            scope = f'in the namespace "{self.namespace}"' if self.namespace else "at the cluster scope"
            action = f'{verb} resource "{kind.plural}" in API group "{kind.group}" {scope}'
            return failure(403, f'{kind.plural} is forbidden: User "{request.name}" cannot {action}')
        if verb == "list":
            return await self._list(request)
        if verb in ("create", "patch"):
            return await self._write(request)
        stored = await self.objects.get(kind, self.namespace, self.name)
        if stored and verb == "delete":
            await self.objects.delete(kind, stored)
        return Response.of(stored) if stored else _not_found(kind, self.name)

    async def _list(self, request: Request) -> Response:
        if error := selectors.unsupported_query_error(request.query):
            return failure(400, error)
        stored = await self.objects.list_all(self.kind, self.namespace)
        items = [item for item in stored if selectors.matches(item, request.query.get("labelSelector", ""))]
        head = {"kind": f"{self.kind.name}List", "apiVersion": self.kind.api_version, "metadata": {}}
        return Response.of({**head, "items": items})

    async def _write(self, request: Request) -> Response:
        objects, kind, body = self.objects, self.kind, json.loads(request.body)
        name, content_type = self.name or body["metadata"]["name"], request.headers.get("content-type")
        if self.name and content_type not in (_APPLY, _MERGE):
            return failure(405, f"a patch of type {content_type} is not simulated")
        existing = await objects.get(kind, self.namespace, name)
        is_simulated = (kind.api_version, kind.name) in operators.KINDS
        if existing and is_simulated and content_type == _MERGE and "dryRun" not in request.query:
            return objects.simulated.update(merge_patch(existing, body))
        if kind.namespaced and not await objects.get(NAMESPACE, "", self.namespace):
            return _not_found(NAMESPACE, self.namespace)
        if existing and not self.name:
            return failure(409, f'{kind.plural} "{name}" already exists')
        if not existing and content_type == _MERGE:
            return _not_found(kind, name)

        def change(before: Object) -> Object:
            # An apply replaces all but the status, as if the object had no other field manager than Talos.
            kept = before or existing if content_type == _MERGE else {"status": before.get("status")}
            return dict(merge_patch(kept, body))

        if "dryRun" in request.query:
            return Response.of(as_stored(kind, self.namespace, name, existing or {}, change(existing or {})))
        await objects.write(kind, self.namespace, name, change)
        return Response.of(await objects.get(kind, self.namespace, name), 200 if existing else 201)


def _not_found(kind: Kind, name: str) -> Response:
    return failure(404, f'{kind.plural} "{name}" not found')
