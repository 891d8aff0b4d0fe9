"""Authorize and serve the requests for stored objects and for the pods of the simulated workloads."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from talos_stacks.simulator.machine.http import Request, Response, failure
from talos_stacks.simulator.machine.mini_apiserver import operators
from talos_stacks.simulator.machine.mini_apiserver.objects import (
    CLUSTER_ROLE_BINDING,
    NAMESPACE,
    ROLE,
    ROLE_BINDING,
    Kind,
    Object,
    Objects,
    as_stored,
    merge_patch,
)
from talos_stacks.simulator.machine.mini_apiserver.operators import Operators

_LABEL = re.compile(r"([\w./-]+)(?:==?([\w.-]*)| in \(([\w.-]+)\))?")

_ADMIN = "system:masters"
_RULES_REVIEW = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
REVIEWS = (_RULES_REVIEW, "/apis/authentication.k8s.io/v1/selfsubjectreviews")
"""The paths at which every authenticated user may ask for their own rights and name."""
_Rule = Mapping[str, Any]

POD, BUDGET = Kind("v1", "Pod"), Kind("policy/v1", "PodDisruptionBudget")
WORKLOAD_PATH = re.compile(
    r"(?:/api|/apis/policy)/v1(?:/namespaces/([^/]+))?/(pods|poddisruptionbudgets)(?:/([^/]+)(/eviction)?)?"
)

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

_SHORT_NAMES = {"DaemonSet": "ds", "Pod": "po", "PodDisruptionBudget": "pdb"}
_NODES = {
    "name": "nodes",
    "singularName": "node",
    "shortNames": ["no"],
    "namespaced": False,
    "kind": "Node",
    "verbs": ["get", "list", "patch"],
}


def unsupported_query_error(query: Mapping[str, str]) -> str:
    """Return an error message for the unsupported part of a query, or an empty string."""
    for name in ("watch", "fieldSelector"):
        if name in query:
            return f"{name} is not simulated"
    unsupported = [term for term in _terms(query.get("labelSelector", "")) if not _LABEL.fullmatch(term)]
    return f"the label selector {unsupported[0]} is not simulated; use KEY or KEY=VALUE" if unsupported else ""


def matches(obj: Mapping[str, Any], selector: str) -> bool:
    """Return whether an object's labels match every term of a supported selector."""
    labels = obj["metadata"].get("labels") or {}
    for term in _terms(selector):
        key, value, only_member = _LABEL.fullmatch(term).groups()  # type: ignore[union-attr]
        if key not in labels or (only_member or value) not in (None, labels[key]):
            return False
    return True


def _terms(selector: str) -> list[str]:
    return [term.strip() for term in selector.split(",") if term.strip()]


async def review(objects: Objects, request: Request, path: str) -> Response:
    """Answer a request to one of ``REVIEWS``."""
    body = json.loads(request.body)
    if path == _RULES_REVIEW:
        rules = await _rules(objects, request, body["spec"]["namespace"])
        status: dict[str, Any] = {"resourceRules": rules, "nonResourceRules": [], "incomplete": False}
    else:
        status = {"userInfo": {"username": request.name, "groups": _groups(request)}}
    return Response.of({**body, "status": status}, 201)


async def _is_allowed(objects: Objects, request: Request, verb: str, kind: Kind, namespace: str, name: str) -> bool:
    """Return whether the client may do this to an object, or to the collection if ``name`` is empty."""
    needed = {"verbs": verb, "apiGroups": kind.group, "resources": kind.plural}
    return any(
        all({value, "*"} & set(rule.get(key, ())) for key, value in needed.items())
        and name in (rule.get("resourceNames") or (name,))
        for rule in await _rules(objects, request, namespace)
    )


async def is_admin(objects: Objects, request: Request) -> bool:
    """Return whether the client may do everything. ``cluster-admin`` is the only ClusterRole that is simulated."""
    if _ADMIN in request.organizations:
        return True
    bindings = await objects.list_all(CLUSTER_ROLE_BINDING, "")
    return any(_is_bound(request, binding) and binding["roleRef"]["name"] == "cluster-admin" for binding in bindings)


async def _rules(objects: Objects, request: Request, namespace: str) -> list[_Rule]:
    if await is_admin(objects, request):
        return [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]
    rules: list[_Rule] = []
    for binding in await objects.list_all(ROLE_BINDING, namespace) if namespace else ():
        if _is_bound(request, binding) and binding["roleRef"]["kind"] == ROLE.name:
            role = await objects.get(ROLE, namespace, binding["roleRef"]["name"]) or {}
            rules += role.get("rules") or ()
    return rules


def _is_bound(request: Request, binding: Mapping[str, Any]) -> bool:
    subjects = {("User", request.name), *(("Group", group) for group in _groups(request))}
    return any((subject["kind"], subject["name"]) in subjects for subject in binding.get("subjects") or ())


def _groups(request: Request) -> list[str]:
    return [*request.organizations, "system:authenticated"]


def serve_workloads(operators: Operators, request: Request, path: re.Match[str]) -> Response:
    """Answer a request for a match of ``WORKLOAD_PATH``."""
    namespace, plural, name, eviction = path.groups("")
    if request.method != ("POST" if eviction else "GET") or {"dryRun", "watch"} & request.query.keys():
        return failure(405, f"this {request.method} request is not simulated")
    if eviction:
        preconditions = json.loads(request.body).get("deleteOptions", {}).get("preconditions", {})
        return operators.evict(namespace, name, preconditions.get("uid", ""))
    kind, objects = (POD, operators.pods()) if plural == POD.plural else (BUDGET, operators.budgets())
    items = [item for item in objects if namespace in ("", item["metadata"]["namespace"])]
    if name:
        found = next((item for item in items if item["metadata"]["name"] == name), None)
        head = {"apiVersion": kind.api_version, "kind": kind.name}
        return Response.of(head | found) if found else failure(404, f'{plural} "{name}" not found')
    query = dict(request.query)
    if on_node := re.fullmatch(r"spec\.nodeName=([\w.-]*)", query.get("fieldSelector", "")):
        items = [item for item in items if item["spec"].get("nodeName", "") == on_node[1]]
        del query["fieldSelector"]
    if error := unsupported_query_error(query):
        return failure(400, error)
    items = [item for item in items if matches(item, query.get("labelSelector", ""))]
    return Response.of({"kind": f"{kind.name}List", "apiVersion": kind.api_version, "metadata": {}, "items": items})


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
        if not await _is_allowed(self.objects, request, verb, kind, self.namespace, self.name):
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
        if error := unsupported_query_error(request.query):
            return failure(400, error)
        stored = await self.objects.list_all(self.kind, self.namespace)
        items = [item for item in stored if matches(item, request.query.get("labelSelector", ""))]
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


def discovery_documents(kinds: Sequence[Kind]) -> dict[str, dict[str, Any]]:
    """Return the discovery documents by path. They list Nodes and ``kinds``."""
    lists: dict[str, dict[str, Any]] = {}
    for kind in kinds:
        head = {"kind": "APIResourceList", "groupVersion": kind.api_version}
        resource = {"name": kind.plural, "singularName": kind.name.lower(), "kind": kind.name, "verbs": VERBS}
        resources = lists.setdefault(kind.root, {**head, "resources": [] if kind.group else [_NODES]})["resources"]
        if kind.name in _SHORT_NAMES:
            resource["shortNames"] = [_SHORT_NAMES[kind.name]]
        resources.append({**resource, "namespaced": kind.namespaced})
    groups = {kind.group: _group(kind) for kind in kinds if kind.group}
    return {
        "/api": {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []},
        "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": list(groups.values())},
        **{f"/apis/{name}": {"kind": "APIGroup", "apiVersion": "v1", **group} for name, group in groups.items()},
        **lists,
    }


def _group(kind: Kind) -> dict[str, Any]:
    version = {"groupVersion": kind.api_version, "version": kind.api_version.rpartition("/")[2]}
    return {"name": kind.group, "versions": [version], "preferredVersion": version}
