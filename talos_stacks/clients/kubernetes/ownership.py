"""Who owns an object: its field managers, Talos's inventory, or a GitOps tool."""

from collections.abc import Iterable, Iterator, Mapping, Set
from typing import Any

from talos_stacks.clients.kubernetes.client import FIELD_MANAGER, OWN_MANAGERS, Client, KubernetesError
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data
from talos_stacks.clients.kubernetes.objects import Object, Reference

TALOS = "talos"
_TALOS_TOOLS = ("talosctl", "terraform-provider-talos")
_BEFORE_FIRST_APPLY = "before-first-apply"
"""The manager that Kubernetes assigns to the fields of an object that had no managedFields."""
_NON_OWNERS = frozenset(
    ("clusterrole-aggregation-controller", "kubectl-rollout", "kube-apiserver", "kube-controller-manager")
)
"""Managers that write to objects without taking them over."""
_CONFLICT = "FieldManagerConflict"
_OWN_UPDATE = f'conflict with "{FIELD_MANAGER}" using '
"""Kubernetes adds an API version only to a manager that wrote without server-side apply."""


def is_talos(manager: str) -> bool:
    """Return whether Talos may overwrite this manager's fields."""
    return manager in (TALOS, _BEFORE_FIRST_APPLY) or manager.startswith(_TALOS_TOOLS)


def other_managers(live: Object) -> list[str]:
    """Return the field managers that share an object with Talos."""
    entries = (entry for entry in _entries(live) if not entry.get("subresource") and not _is_own_update(entry))
    names = dict.fromkeys(str(entry.get("manager", "")) for entry in entries)
    return [name for name in names if not is_talos(name) and name not in _NON_OWNERS]


def _is_own_update(entry: Mapping[str, Any]) -> bool:
    """Return whether talos-stacks has only created or patched the object. What it applies, it also deletes itself."""
    return entry.get("operation") == "Update" and entry.get("manager") in OWN_MANAGERS


def is_conflict(error: KubernetesError) -> bool:
    """Return whether an apply has failed because other field managers own some of its fields."""
    return any(cause.reason == _CONFLICT for cause in error.causes)


def conflicts(error: KubernetesError) -> dict[str, list[str]]:
    """Return the conflicting fields of a failed apply, by manager, without those that Talos may overwrite."""
    by_manager: dict[str, list[str]] = {}
    for cause in error.causes:
        manager = cause.message.partition('"')[2].partition('"')[0]
        if cause.reason == _CONFLICT and not is_talos(manager) and not cause.message.startswith(_OWN_UPDATE):
            by_manager.setdefault(manager, []).append(cause.field)
    return by_manager


def upgrade_managed_fields(live: Object) -> list[Mapping[str, Any]] | None:
    """Return managedFields with Talos's Update entries merged into its Apply entry; None if there are none.

    Without this, a field that is removed from a manifest would stay in the object forever.

    Talos wrote its objects with Update before 1.13 and uses Apply since. Kubernetes treats these as two managers.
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


TALOS_INVENTORY = "talos-bootstrap-manifests-inventory"
"""The ConfigMap whose keys are the objects that Talos 1.13 and later has applied, in talosctl's format."""
SECRETS_INVENTORY = "talos-stacks-secrets-inventory"
"""A second inventory in the same format, of the Secrets that talos-stacks writes itself."""
INVENTORY_ANNOTATION = "config.k8s.io/owning-inventory"
_RBAC = "rbac.authorization.k8s.io"


def inventory_of(live: Object) -> str:
    return str((live["metadata"].get("annotations") or {}).get(INVENTORY_ANNOTATION, ""))


async def read_inventory(client: Client, name: str = TALOS_INVENTORY) -> set[Reference]:
    """Return the inventory's entries; an empty set if it does not exist yet."""
    return set(map(reference_of, await read_data(client, name)))


async def write_inventory(
    client: Client, name: str = TALOS_INVENTORY, *, add: Iterable[Reference] = (), remove: Iterable[Reference] = ()
) -> None:
    """Add and remove entries without touching the others, because the control planes also write to the inventory."""
    data = {key_of(reference): "" for reference in add} | dict.fromkeys(map(key_of, remove))
    if data:
        await merge_data(client, name, data)


async def move_entries(client: Client, references: Set[Reference], *, source: str, target: str) -> None:
    """Make sure that ``target`` has these entries, and then that ``source`` does not."""
    await write_inventory(client, target, add=references - await read_inventory(client, target))
    await write_inventory(client, source, remove=references & await read_inventory(client, source))


def key_of(reference: Reference) -> str:
    """Return an object's key in a ConfigMap. Such a key cannot contain a colon, and only RBAC names can."""
    name = reference.name.replace(":", "__") if reference.group == _RBAC else reference.name
    return "_".join((reference.namespace, name, reference.group, reference.kind))


def reference_of(key: str) -> Reference:
    """Return the object that a key stands for."""
    namespace, _, rest = key.partition("_")
    name, group, kind = rest.rsplit("_", 2)
    return Reference(kind, namespace, name.replace("__", ":") if group == _RBAC else name, group)


_ANNOTATIONS = {"argocd.argoproj.io/tracking-id": "Argo CD"}
_LABELS = {"kustomize.toolkit.fluxcd.io/name": "Flux", "helm.toolkit.fluxcd.io/name": "Flux"}
"""Each tool sets these on every object that it applies, even if it changes nothing else."""
_MANAGERS = {"argocd-controller": "Argo CD", "helm-controller": "Flux", "kustomize-controller": "Flux", "helm": "Helm"}
"""The field managers of the tools that deploy whole releases, and so also remove objects."""


def deploying_tool(live: Object, desired: Object) -> str:
    """Return the tool that claims an object or has written to it, or an empty string. A manual edit is no such tool.

    A claim does not count if ``desired`` has it too, as a manifest does that was copied from another cluster.
    """
    owner = external_owner(live)
    if owner and owner != external_owner(desired):
        return owner
    return next((_MANAGERS[name] for name in other_managers(live) if name in _MANAGERS), "")


def external_owner(live: Object) -> str:
    """Return the name of the tool or inventory that claims an object, or an empty string."""
    if (other := inventory_of(live)) not in ("", TALOS_INVENTORY, SECRETS_INVENTORY):
        return f"the inventory {other}"
    metadata = live["metadata"]
    for markers, present in ((_ANNOTATIONS, metadata.get("annotations")), (_LABELS, metadata.get("labels"))):
        for marker, name in markers.items():
            if marker in (present or {}):
                return name
    return ""
