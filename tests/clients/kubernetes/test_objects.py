"""API discovery, Talos's inventory and field managers."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, ownership
from talos_stacks.clients.kubernetes.client import Cause
from talos_stacks.clients.kubernetes.objects import Objects, Reference, find_contained_object
from tests.clients.kubernetes.store import Json, Store

INVENTORY = f"/api/v1/namespaces/kube-system/configmaps/{ownership.TALOS_INVENTORY}"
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
        await ownership.write_inventory(client, add=[ROLE, HELLO])
        assert store.objects[INVENTORY]["data"] == {
            "_system__coredns_rbac.authorization.k8s.io_ClusterRole": "",
            "default_hello_there__ConfigMap": "",
        }
        assert await ownership.read_inventory(client) == {ROLE, HELLO}
        store.objects[INVENTORY]["data"]["default_of-a-machine__Secret"] = ""
        await ownership.write_inventory(client, remove=[ROLE])
        assert await ownership.read_inventory(client) == {HELLO, Reference("Secret", "default", "of-a-machine")}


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
    theirs, ours = ownership.upgrade_managed_fields(live) or []
    assert theirs == entry("kubectl-edit", "Update", "d")
    assert ours["operation"] == "Apply" and set(ours["fieldsV1"]["f:data"]) == {"f:a", "f:b", "f:c"}
    assert ownership.upgrade_managed_fields({"metadata": {"managedFields": [theirs, ours]}}) is None


def test_rollout_restart_and_status_updates_are_not_ownership() -> None:
    entries = [
        entry("kubectl-rollout", "Update"),
        entry("kubelet", "Update", subresource="status"),
        entry("talos", "Apply"),
    ]
    assert ownership.other_managers({"metadata": {"managedFields": entries}}) == []
    assert ownership.other_managers({"metadata": {"managedFields": [*entries, entry("helm", "Update")]}}) == ["helm"]


def test_conflicts_are_grouped_by_field_manager() -> None:
    message = 'conflict with "kubectl" with subresource "scale" using apps/v1'
    error = KubernetesError("", 409, "", "Conflict", (Cause("FieldManagerConflict", ".spec.replicas", message),))
    assert ownership.conflicts(error) == {"kubectl": [".spec.replicas"]}


async def test_namespace_content_ignores_builtin_and_owned_objects() -> None:
    store, root = Store(), "/api/v1/namespaces/web/configmaps"
    store.put("/api/v1/namespaces/web", "Namespace")
    store.put(f"{root}/kube-root-ca.crt", "ConfigMap")
    store.put(f"{root}/owned", "ConfigMap", metadata={"ownerReferences": [{"name": "it"}]})
    async with store.client() as client:
        assert await find_contained_object(client, store.objects["/api/v1/namespaces/web"]) == ""
        store.put(f"{root}/precious", "ConfigMap")
        assert await find_contained_object(client, store.objects["/api/v1/namespaces/web"]) == "ConfigMap precious"


async def test_throttled_listing_is_left_to_the_callers_retry() -> None:
    client = Mock(get=AsyncMock(side_effect=KubernetesError("cp1", 429, "storage is (re)initializing")))
    with pytest.raises(KubernetesError):
        await find_contained_object(client, {"kind": "Namespace", "metadata": {"name": "web"}})
