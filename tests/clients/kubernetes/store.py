"""An in-process fake of the Kubernetes API that stores objects of a few kinds.

Tests declare who owns a field. tests/simulator/machine/test_kubernetes.py covers that with a real API server.
"""

import json
import re
import ssl
from dataclasses import dataclass, field
from typing import Any

import httpx

from talos_stacks.clients.kubernetes import Client

Json = dict[str, Any]
URL = "https://127.0.0.1:6443"
KINDS = {
    "/api/v1": {"ConfigMap": True, "Namespace": False, "Node": False, "Pod": True, "Secret": True}
    | {"PersistentVolume": False, "PersistentVolumeClaim": True},
    "/apis/apps/v1": {"DaemonSet": True, "Deployment": True, "StatefulSet": True},
    "/apis/apiextensions.k8s.io/v1": {"CustomResourceDefinition": False},
    "/apis/rbac.authorization.k8s.io/v1": {
        "ClusterRole": False,
        "ClusterRoleBinding": False,
        "Role": True,
        "RoleBinding": True,
    },
}
"""Whether each kind is namespaced, by API root."""
_NAMESPACE = re.compile("/namespaces/[^/]+(?=/)")


@dataclass
class Store:
    """The state of the fake API server.

    Attributes:
        objects: The stored objects, by path.
        calls: Every write so far.
        kept: The fields that other managers own, by object path and field.
        fixed: The paths of objects with an immutable field that an apply would change.
        fails: How many of the next writes fail with 503.
    """

    objects: dict[str, Json] = field(default_factory=dict)
    calls: list[str] = field(default_factory=list)
    kept: dict[str, dict[str, str]] = field(default_factory=dict)
    fixed: set[str] = field(default_factory=set)
    fails: int = 0

    def client(self) -> Client:
        """Return a client of this server."""
        client = Client(URL, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        client._http = httpx.AsyncClient(transport=httpx.MockTransport(self._handle), base_url=URL)
        return client

    def put(self, path: str, kind: str, *managers: str, **content: Any) -> None:
        """Store an object that these field managers have updated."""
        entries = [{"manager": manager, "operation": "Update", "fieldsV1": {}} for manager in managers]
        metadata = {"name": path.rpartition("/")[2], "uid": path, "resourceVersion": "1", "managedFields": entries}
        metadata |= content.pop("metadata", {})
        self.objects[path] = {"kind": kind, "metadata": metadata, **content}

    def _handle(self, request: httpx.Request) -> httpx.Response:
        path = request.url.path
        if request.method == "GET":
            body = self.objects.get(path) or self._listed(path, request.url.params.get("fieldSelector", ""))
            return httpx.Response(200, json=body) if body else _status(404, "NotFound")
        if self.fails:
            self.fails -= 1
            return _status(503, "ServiceUnavailable")
        body = json.loads(request.content)
        is_apply = request.headers["content-type"] == "application/apply-patch+yaml"
        if is_apply and (error := self._apply_error(path, body, request.url.params)):
            return error
        if request.method == "POST":
            path = f"{path}/{body['metadata']['name']}"
        elif path not in self.objects and not is_apply:
            return _status(404, "NotFound")
        before = self.objects.get(path, {"metadata": {"uid": path, "resourceVersion": "1"}})
        if request.method == "DELETE":
            assert body["preconditions"]["uid"] == before["metadata"]["uid"]
        after = _merged(before, body)
        if not is_apply and request.method != "DELETE" and "managedFields" not in body.get("metadata", {}):
            after = _with_manager(after, request)
        if "dryRun" not in request.url.params:
            self.calls.append(f"{request.method} {path}")
            self.objects[path] = after
            if request.method == "DELETE":
                del self.objects[path]
        return httpx.Response(200, json=after)

    def _apply_error(self, path: str, manifest: Json, query: httpx.QueryParams) -> httpx.Response | None:
        assert query["fieldManager"] in ("talos", "talos-stacks")
        if path in self.fixed:
            cause = {"field": "spec.selector", "message": "Invalid value: hunter2: field is immutable"}
            return _status(422, "Invalid", [cause])
        causes = [
            {"reason": "FieldManagerConflict", "field": field_path, "message": f'conflict with "{manager}" using v1'}
            for field_path, manager in self.kept.get(path, {}).items()
            if field_path != ".spec.replicas" or "replicas" in manifest["spec"]
        ]
        return _status(409, "Conflict", causes) if causes and query["force"] == "false" else None

    def _listed(self, path: str, selector: str) -> Json | None:
        if discovered := discover(path):
            return discovered
        if path.rpartition("/")[2] not in {f"{kind.lower()}s" for kinds in KINDS.values() for kind in kinds}:
            return None
        lists = {at: at.rpartition("/")[0] for at in self.objects}
        items = [self.objects[at] for at, item in lists.items() if path in (item, _NAMESPACE.sub("", item))]
        return {"metadata": {}, "items": [item for item in items if _selected(item, selector)]}


def _with_manager(stored: Json, request: httpx.Request) -> Json:
    """Record an Update. Without the parameter, Kubernetes takes the manager's name from the user agent."""
    manager = request.url.params.get("fieldManager") or request.headers["user-agent"].partition("/")[0]
    entry = {"manager": manager, "operation": "Update", "fieldsV1": {}}
    others = [other for other in stored["metadata"].get("managedFields", ()) if other != entry]
    return _merged(stored, {"metadata": {"managedFields": [*others, entry]}})


def discover(path: str) -> Json | None:
    """Return the answer to a discovery request, or None for any other path."""
    if path == "/apis":
        groups = [item.removeprefix("/apis/") for item in KINDS if item != "/api/v1"]
        return {"groups": [{"preferredVersion": {"groupVersion": item}} for item in groups]}
    if f"{path}/v1" in KINDS:
        return {"versions": [{"version": "v1"}]}
    listed = [
        {"kind": kind, "name": f"{kind.lower()}s", "namespaced": namespaced, "verbs": ["list"]}
        for kind, namespaced in KINDS.get(path, {}).items()
    ]
    return {"resources": listed} if listed else None


def _selected(value: Json, selector: str) -> bool:
    """Return whether an object matches a field selector."""
    field_path, _, expected = selector.partition("=")
    for key in field_path.split(".") if field_path else ():
        value = value.get(key, {})
    return not field_path or str(value) == expected


def _status(code: int, reason: str, causes: list[Json] | None = None) -> httpx.Response:
    status = {"kind": "Status", "code": code, "reason": reason, "message": f"{reason}: hunter2"}
    return httpx.Response(code, json=status | {"details": {"causes": causes or []}})


def _merged(old: Any, patch: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(patch, dict):
        return patch
    merged = {**old, **{key: _merged(old.get(key, {}), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}
