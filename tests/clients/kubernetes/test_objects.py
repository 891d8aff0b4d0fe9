"""API discovery, Talos's inventory, field managers and rollout status."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, inventory, managers, rollouts
from talos_stacks.clients.kubernetes.client import Cause
from talos_stacks.clients.kubernetes.content import find_contained_object
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from tests.clients.kubernetes.store import Json, Store

INVENTORY = f"/api/v1/namespaces/kube-system/configmaps/{inventory.NAME}"
ROLE = Reference("ClusterRole", "", "system:coredns", "rbac.authorization.k8s.io")
HELLO = Reference("ConfigMap", "default", "hello_there")


@pytest.mark.parametrize(
    ("manifest", "path"),
    [
        (
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}},
            "/api/v1/namespaces/default/configmaps/a",
        ),
        (
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "namespace": "b"}},
            "/apis/apps/v1/namespaces/b/deployments/a",
        ),
        (
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a", "namespace": "b"}},
            "/api/v1/namespaces/a",
        ),
    ],
)
async def test_manifest_resolves_to_its_api_path(manifest: Json, path: str) -> None:
    async with Store().client() as client:
        reference, resource = await Objects(client).locate(manifest)
    assert resource and resource.path(reference.namespace, reference.name) == path


async def test_unknown_kind_has_no_resource() -> None:
    async with Store().client() as client:
        location = await Objects(client).locate(
            {"apiVersion": "cilium.io/v2", "kind": "Pool", "metadata": {"name": "a"}}
        )
    assert location == (Reference("Pool", "", "a", "cilium.io"), None)


async def test_inventory_uses_talos_keys_and_keeps_other_entries() -> None:
    store = Store()
    async with store.client() as client:
        await inventory.write(client, add=[ROLE, HELLO])
        assert store.objects[INVENTORY]["data"] == {
            "_system__coredns_rbac.authorization.k8s.io_ClusterRole": "",
            "default_hello_there__ConfigMap": "",
        }
        assert await inventory.read(client) == {ROLE, HELLO}
        store.objects[INVENTORY]["data"]["default_of-a-machine__Secret"] = ""
        await inventory.write(client, remove=[ROLE])
        assert await inventory.read(client) == {HELLO, Reference("Secret", "default", "of-a-machine")}


def entry(manager: str, operation: str, *fields: str, **more: str) -> Json:
    return {
        "manager": manager,
        "operation": operation,
        "fieldsV1": {"f:data": {f"f:{name}": {} for name in fields}},
    } | more


def test_only_talos_update_entries_are_merged_into_apply() -> None:
    live = {
        "metadata": {"managedFields": [entry("talos", "Update", "a"), entry("talosctl-linux-amd64", "Update", "b")]}
    }
    live["metadata"]["managedFields"] += [entry("talos", "Apply", "c"), entry("kubectl-edit", "Update", "d")]
    theirs, ours = managers.upgrade_managed_fields(live) or []
    assert theirs == entry("kubectl-edit", "Update", "d")
    assert ours["operation"] == "Apply" and set(ours["fieldsV1"]["f:data"]) == {"f:a", "f:b", "f:c"}
    assert managers.upgrade_managed_fields({"metadata": {"managedFields": [theirs, ours]}}) is None


def test_rollout_restart_and_status_updates_are_not_ownership() -> None:
    entries = [
        entry("kubectl-rollout", "Update"),
        entry("kubelet", "Update", subresource="status"),
        entry("talos", "Apply"),
    ]
    assert managers.other_managers({"metadata": {"managedFields": entries}}) == []
    assert managers.other_managers({"metadata": {"managedFields": [*entries, entry("helm", "Update")]}}) == ["helm"]


def test_conflicts_are_grouped_by_field_manager() -> None:
    message = 'conflict with "kubectl" with subresource "scale" using apps/v1'
    error = KubernetesError("", 409, "", "Conflict", (Cause("FieldManagerConflict", ".spec.replicas", message),))
    assert managers.conflicts(error) == {"kubectl": [".spec.replicas"]}


async def test_namespace_content_ignores_builtin_and_owned_objects() -> None:
    store, root = Store(), "/api/v1/namespaces/web/configmaps"
    store.put("/api/v1/namespaces/web", "Namespace")
    store.put(f"{root}/kube-root-ca.crt", "ConfigMap")
    store.put(f"{root}/owned", "ConfigMap", metadata={"ownerReferences": [{"name": "it"}]})
    async with store.client() as client:
        assert await find_contained_object(client, store.objects["/api/v1/namespaces/web"]) == ""
        store.put(f"{root}/precious", "ConfigMap")
        assert await find_contained_object(client, store.objects["/api/v1/namespaces/web"]) == "ConfigMap precious"


def deployment(updated: int, available: int, observed: int = 2) -> Json:
    status = {"observedGeneration": observed, "updatedReplicas": updated, "availableReplicas": available}
    return {"kind": "Deployment", "metadata": {"generation": 2}, "spec": {"replicas": 3}, "status": status}


@pytest.mark.parametrize(
    ("workload", "down", "serves", "expected"),
    [
        (deployment(3, 3), 0, True, ""),
        (deployment(3, 3, observed=1), 0, False, "its controller has not observed the change yet"),
        (deployment(1, 3), 0, False, "1 of 3 pods are updated"),
        (deployment(3, 2), 0, True, "2 of 3 pods are available"),
        (deployment(3, 2), 0, False, ""),
        (deployment(3, 2), 1, True, ""),
    ],
)
def test_rollout_status_allows_for_unavailable_nodes(workload: Json, down: int, serves: bool, expected: str) -> None:
    assert (
        rollouts.has_rolling_update(workload)
        and rollouts.pending_reason(workload, down=down, require_available=serves) == expected
    )


async def test_throttled_listing_is_left_to_the_callers_retry() -> None:
    client = Mock(get=AsyncMock(side_effect=KubernetesError("cp1", 429, "storage is (re)initializing")))
    with pytest.raises(KubernetesError):
        await find_contained_object(client, {"kind": "Namespace", "metadata": {"name": "web"}})


@pytest.mark.parametrize(
    ("ready", "updated", "is_named"), [("Unknown", 1, True), ("False", 1, False), ("Unknown", 5, False)]
)
async def test_stuck_daemon_set_names_the_dead_node(ready: str, updated: int, is_named: bool) -> None:
    store, path = Store(), "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy"
    store.put(
        path, "DaemonSet", status={"desiredNumberScheduled": 6, "numberAvailable": 5, "updatedNumberScheduled": updated}
    )
    for name, status in {"cp-1": "True", "cp-3": ready}.items():
        store.put(f"/api/v1/nodes/{name}", "Node", status={"conditions": [{"type": "Ready", "status": status}]})
    async with store.client() as client:
        reason = await rollouts.read_pending_reason(client, path, down=1, require_available=True)
    assert ("repair cp-3, or set `retire: true`" in reason) == is_named
