"""Who manages the fields of an object: Talos, with the tools that act for it, or somebody else.

Talos before 1.13 wrote its objects by updates, and newer ones apply them. For Kubernetes these are two managers.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.client import KubernetesError
from talos_stacks.clients.kubernetes.objects import Object

TALOS = "talos"
_FOR_TALOS = ("talosctl", "terraform-provider-talos")
_NOBODY = "before-first-apply"
"""Kubernetes's name for whoever wrote an object that says no managers."""
_PASSING = frozenset(
    ("clusterrole-aggregation-controller", "kubectl-rollout", "kube-apiserver", "kube-controller-manager")
)
"""Those that write into objects of others and keep none."""
_CONFLICT = "FieldManagerConflict"


def is_talos(manager: str) -> bool:
    """Whether what a manager wrote is Talos's to change."""
    return manager in (TALOS, _NOBODY) or manager.startswith(_FOR_TALOS)


def others(found: Object) -> list[str]:
    """Return who else keeps an object, in part or as a whole."""
    names = dict.fromkeys(str(each.get("manager", "")) for each in _entries(found) if not each.get("subresource"))
    return [name for name in names if not is_talos(name) and name not in _PASSING]


def conflicts(error: KubernetesError) -> dict[str, list[str]]:
    """Return the fields that an apply may not change, by the manager that has each."""
    found: dict[str, list[str]] = {}
    for cause in error.causes:
        if cause.reason == _CONFLICT:
            manager = cause.said.partition('"')[2].partition('"')[0]
            found.setdefault(manager, []).append(cause.field)
    return found


def united(found: Object) -> list[Mapping[str, Any]] | None:
    """Return the managers of an object with all that Talos wrote as applied by it; None where it is so already.

    Otherwise a field that is no longer in a manifest would stay for ever.
    """
    entries = list(_entries(found))
    updates = [each for each in entries if _is_update_of_talos(each)]
    if not updates:
        return None
    applied = [each for each in entries if each.get("manager") == TALOS and each.get("operation") == "Apply"]
    first = (applied or updates)[0]
    same = [each for each in (*applied, *updates) if each.get("apiVersion") == first.get("apiVersion")]
    fields: dict[str, Any] = {}
    for each in same:
        fields = _merged(fields, each.get("fieldsV1") or {})
    rest = [each for each in entries if each not in applied and each not in updates]
    return [*rest, {**first, "manager": TALOS, "operation": "Apply", "fieldsV1": fields}]


def _is_update_of_talos(entry: Mapping[str, Any]) -> bool:
    return entry.get("operation") == "Update" and not entry.get("subresource") and is_talos(str(entry.get("manager")))


def _entries(found: Object) -> Iterator[Mapping[str, Any]]:
    yield from found["metadata"].get("managedFields") or ()


def _merged(one: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    return {**one, **{key: _merged(one.get(key, {}), value) for key, value in other.items()}}
