"""Authorize client certificates with Roles and RoleBindings. Source: Kubernetes's plugin/pkg/auth/authorizer/rbac."""

import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.machine.mini_apiserver.objects import (
    CLUSTER_ROLE_BINDING,
    ROLE,
    ROLE_BINDING,
    Kind,
    Objects,
)

ADMIN = "system:masters"
_RULES_REVIEW = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
REVIEWS = (_RULES_REVIEW, "/apis/authentication.k8s.io/v1/selfsubjectreviews")
"""The paths at which every authenticated user may ask for their own rights and name."""
_Rule = Mapping[str, Any]


async def review(objects: Objects, request: Request, path: str) -> Response:
    """Answer a request to one of ``REVIEWS``."""
    body = json.loads(request.body)
    if path == _RULES_REVIEW:
        rules = await _rules(objects, request, body["spec"]["namespace"])
        status: dict[str, Any] = {"resourceRules": rules, "nonResourceRules": [], "incomplete": False}
    else:
        status = {"userInfo": {"username": request.name, "groups": _groups(request)}}
    return Response.of({**body, "status": status}, 201)


async def is_allowed(objects: Objects, request: Request, verb: str, kind: Kind, namespace: str, name: str) -> bool:
    """Return whether the client may do this to an object, or to the collection if ``name`` is empty."""
    needed = {"verbs": verb, "apiGroups": kind.group, "resources": kind.plural}
    return any(
        all({value, "*"} & set(rule.get(key, ())) for key, value in needed.items())
        and name in (rule.get("resourceNames") or (name,))
        for rule in await _rules(objects, request, namespace)
    )


async def is_admin(objects: Objects, request: Request) -> bool:
    """Return whether the client may do everything. ``cluster-admin`` is the only ClusterRole that is simulated."""
    if ADMIN in request.organizations:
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
