"""A small, strict Kubernetes API in this process that keeps objects of a few kinds.

Who has which field is said by the test: a real API server works it out in tests/simulator/machine/test_kubernetes.py.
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
    "/api/v1": {"ConfigMap": True, "Namespace": False, "Node": False, "Secret": True},
    "/apis/apps/v1": {"DaemonSet": True, "Deployment": True},
    "/apis/apiextensions.k8s.io/v1": {"CustomResourceDefinition": False},
    "/apis/rbac.authorization.k8s.io/v1": {
        "ClusterRole": False,
        "ClusterRoleBinding": False,
        "Role": True,
        "RoleBinding": True,
    },
}
"""Whether the objects of each kind are in namespaces."""
_NAMESPACE = re.compile("/namespaces/[^/]+(?=/)")


@dataclass
class Store:
    """``objects`` are by path. ``calls`` has every change that was made.

    ``kept`` says by path who else has which fields, ``fixed`` which objects have a field that never changes, and
    ``fails`` how many more changes are answered with 503.
    """

    objects: dict[str, Json] = field(default_factory=dict)
    calls: list[str] = field(default_factory=list)
    kept: dict[str, dict[str, str]] = field(default_factory=dict)
    fixed: set[str] = field(default_factory=set)
    fails: int = 0

    def client(self) -> Client:
        """Return a client of this server."""
        client = Client(URL, ssl.create_default_context())
        client._http = httpx.AsyncClient(transport=httpx.MockTransport(self._answer), base_url=URL)
        return client

    def put(self, path: str, kind: str, *managers: str, **content: Any) -> None:
        """Have an object that these managers have updated."""
        entries = [{"manager": each, "operation": "Update", "fieldsV1": {}} for each in managers]
        metadata = {"name": path.rpartition("/")[2], "uid": path, "resourceVersion": "1", "managedFields": entries}
        metadata |= content.pop("metadata", {})
        self.objects[path] = {"kind": kind, "metadata": metadata, **content}

    def _answer(self, request: httpx.Request) -> httpx.Response:
        path = request.url.path
        if request.method == "GET":
            found = self.objects.get(path) or self._listed(path, request.url.params.get("fieldSelector", ""))
            return httpx.Response(200, json=found) if found else _status(404, "NotFound")
        if self.fails:
            self.fails -= 1
            return _status(503, "ServiceUnavailable")
        body = json.loads(request.content)
        is_apply = request.headers["content-type"] == "application/apply-patch+yaml"
        if is_apply and (refusal := self._refusal(path, body, request.url.params)):
            return refusal
        if request.method == "POST":
            path = f"{path}/{body['metadata']['name']}"
        elif path not in self.objects and not is_apply:
            return _status(404, "NotFound")
        before = self.objects.get(path, {"metadata": {"uid": path, "resourceVersion": "1"}})
        if request.method == "DELETE":
            assert body["preconditions"]["uid"] == before["metadata"]["uid"]
        after = _merged(before, body)
        if "dryRun" not in request.url.params:
            self.calls.append(f"{request.method} {path}")
            self.objects[path] = after
            if request.method == "DELETE":
                del self.objects[path]
        return httpx.Response(200, json=after)

    def _refusal(self, path: str, wanted: Json, query: httpx.QueryParams) -> httpx.Response | None:
        assert query["fieldManager"] == "talos"
        if path in self.fixed:
            cause = {"field": "spec.selector", "message": "Invalid value: hunter2: field is immutable"}
            return _status(422, "Invalid", [cause])
        causes = [
            {"reason": "FieldManagerConflict", "field": each, "message": f'conflict with "{manager}" using v1'}
            for each, manager in self.kept.get(path, {}).items()
            if each != ".spec.replicas" or "replicas" in wanted["spec"]
        ]
        return _status(409, "Conflict", causes) if causes and query["force"] == "false" else None

    def _listed(self, path: str, selector: str) -> Json | None:
        if path == "/apis":
            groups = [each.removeprefix("/apis/") for each in KINDS if each != "/api/v1"]
            return {"groups": [{"preferredVersion": {"groupVersion": each}} for each in groups]}
        if f"{path}/v1" in KINDS:
            return {"versions": [{"version": "v1"}]}
        listed = [
            {"kind": kind, "name": f"{kind.lower()}s", "namespaced": within, "verbs": ["list"]}
            for kind, within in KINDS.get(path, {}).items()
        ]
        if listed:
            return {"resources": listed}
        if path.rpartition("/")[2] not in {f"{kind.lower()}s" for kinds in KINDS.values() for kind in kinds}:
            return None
        lists = {at: at.rpartition("/")[0] for at in self.objects}
        found = [self.objects[at] for at, each in lists.items() if path in (each, _NAMESPACE.sub("", each))]
        return {"metadata": {}, "items": [each for each in found if _selected(each, selector)]}


def _selected(found: Json, selector: str) -> bool:
    """Whether an object has the value of a field that is asked for."""
    place, _, wanted = selector.partition("=")
    for key in place.split(".") if place else ():
        found = found.get(key, {})
    return not place or str(found) == wanted


def _status(code: int, reason: str, causes: list[Json] | None = None) -> httpx.Response:
    said = {"kind": "Status", "code": code, "reason": reason, "message": f"{reason}: hunter2"}
    return httpx.Response(code, json=said | {"details": {"causes": causes or []}})


def _merged(old: Any, patch: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(patch, dict):
        return patch
    merged = {**old, **{key: _merged(old.get(key, {}), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}
