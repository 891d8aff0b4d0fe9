"""Field managers: distinguish Talos and the tools that act for it from everyone else.

Talos wrote its objects with Update before 1.13 and uses Apply since. Kubernetes treats these as two managers.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.client import KubernetesError
from talos_stacks.clients.kubernetes.objects import Object

TALOS = "talos"
_TALOS_TOOLS = ("talosctl", "terraform-provider-talos")
_BEFORE_FIRST_APPLY = "before-first-apply"
"""The manager that Kubernetes assigns to the fields of an object that had no managedFields."""
_NON_OWNERS = frozenset(
    ("clusterrole-aggregation-controller", "kubectl-rollout", "kube-apiserver", "kube-controller-manager")
)
"""Managers that write to objects without taking them over."""
_CONFLICT = "FieldManagerConflict"


def is_talos(manager: str) -> bool:
    """Return whether Talos may overwrite this manager's fields."""
    return manager in (TALOS, _BEFORE_FIRST_APPLY) or manager.startswith(_TALOS_TOOLS)


def other_managers(live: Object) -> list[str]:
    """Return the managers other than Talos that own fields of an object."""
    names = dict.fromkeys(str(entry.get("manager", "")) for entry in _entries(live) if not entry.get("subresource"))
    return [name for name in names if not is_talos(name) and name not in _NON_OWNERS]


def conflicts(error: KubernetesError) -> dict[str, list[str]]:
    """Return the conflicting fields of a failed apply, by manager."""
    by_manager: dict[str, list[str]] = {}
    for cause in error.causes:
        if cause.reason == _CONFLICT:
            manager = cause.message.partition('"')[2].partition('"')[0]
            by_manager.setdefault(manager, []).append(cause.field)
    return by_manager


def upgrade_managed_fields(live: Object) -> list[Mapping[str, Any]] | None:
    """Return managedFields with Talos's Update entries merged into its Apply entry; None if there are none.

    Without this, a field that is removed from a manifest would stay in the object forever.
    """
    entries = list(_entries(live))
    updates = [entry for entry in entries if _is_talos_update(entry)]
    if not updates:
        return None
    applied = [entry for entry in entries if entry.get("manager") == TALOS and entry.get("operation") == "Apply"]
    first = (applied or updates)[0]
    same = [entry for entry in (*applied, *updates) if entry.get("apiVersion") == first.get("apiVersion")]
    fields: dict[str, Any] = {}
    for entry in same:
        fields = _merged(fields, entry.get("fieldsV1") or {})
    rest = [entry for entry in entries if entry not in applied and entry not in updates]
    return [*rest, {**first, "manager": TALOS, "operation": "Apply", "fieldsV1": fields}]


def _is_talos_update(entry: Mapping[str, Any]) -> bool:
    return entry.get("operation") == "Update" and not entry.get("subresource") and is_talos(str(entry.get("manager")))


def _entries(live: Object) -> Iterator[Mapping[str, Any]]:
    yield from live["metadata"].get("managedFields") or ()


def _merged(one: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    return {**one, **{key: _merged(one.get(key, {}), value) for key, value in other.items()}}
