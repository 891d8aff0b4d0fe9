"""List the objects that a health check selects."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.lifecycle.health.workload.spec import Check


class CheckError(Exception):
    """A check that cannot pass in this cluster, however long it waits."""


async def select(client: Client, check: Check) -> list[Object]:
    """Return the selected objects. Raises CheckError and KubernetesError."""
    group, _, version = check.api_version.rpartition("/")
    resource = await Objects(client).resource(group, check.kind, version)
    if resource is None:
        raise CheckError(f"the cluster has no kind {check.kind} in {check.api_version}")
    if check.namespace and not resource.namespaced:
        raise CheckError(f"{check.kind} has no namespaces, but the check names {check.namespace}")
    query = {"labelSelector": _selector(check)} if check.labels else {}
    items = (await client.get(resource.path(check.namespace), **query))["items"]
    head = {"apiVersion": check.api_version, "kind": check.kind}  # lists of built-in kinds omit these
    return [head | item for item in items if check.name in ("", item["metadata"]["name"])]


def describe_selection(check: Check) -> str:
    """Return, for example, ``StatefulSet in namespace kafka with labels app=broker``."""
    parts = {"named": check.name, "in namespace": check.namespace, "with labels": _selector(check)}
    return " ".join([check.kind, *(f"{prefix} {value}" for prefix, value in parts.items() if value)])


def reference(obj: Object) -> Reference:
    """Return the identity of a selected object."""
    return Reference(obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"])


def field_of(obj: Object, path: str) -> Any:
    """Return the value at a dotted path, or None if it is missing."""
    value: Any = obj
    for name in path.split("."):
        value = value.get(name) if isinstance(value, Mapping) else None
    return value


def true_condition(obj: Object, kind: str) -> Mapping[str, str]:
    """Return a condition if it is true, and otherwise nothing."""
    conditions = field_of(obj, "status.conditions") or ()
    return next((item for item in conditions if item.get("type") == kind and item.get("status") == "True"), {})


def _selector(check: Check) -> str:
    return ",".join(f"{key}={value}" for key, value in check.labels.items())
