"""Finding objects, the inventory of Talos, and who manages what."""

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, inventory, managers, rollouts
from talos_stacks.clients.kubernetes.client import Cause
from talos_stacks.clients.kubernetes.content import held
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from tests.clients.kubernetes.store import Json, Store

NOTES = f"/api/v1/namespaces/kube-system/configmaps/{inventory.NAME}"
ROLE = Reference("ClusterRole", "", "system:coredns", "rbac.authorization.k8s.io")
HELLO = Reference("ConfigMap", "default", "hello_there")


@pytest.mark.parametrize(
    ("wanted", "path"),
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
async def test_an_object_is_found_where_the_api_has_its_kind(wanted: Json, path: str) -> None:
    async with Store().client() as client:
        reference, resource = await Objects(client).place(wanted)
    assert resource and resource.path(reference.namespace, reference.name) == path


async def test_a_kind_that_the_api_does_not_know_has_no_place() -> None:
    async with Store().client() as client:
        found = await Objects(client).place({"apiVersion": "cilium.io/v2", "kind": "Pool", "metadata": {"name": "a"}})
    assert found == (Reference("Pool", "", "a", "cilium.io"), None)


async def test_the_inventory_is_written_as_talos_does_and_other_notes_stay() -> None:
    store = Store()
    async with store.client() as client:
        await inventory.write(client, add=[ROLE, HELLO])
        assert store.objects[NOTES]["data"] == {
            "_system__coredns_rbac.authorization.k8s.io_ClusterRole": "",
            "default_hello_there__ConfigMap": "",
        }
        assert await inventory.read(client) == {ROLE, HELLO}
        store.objects[NOTES]["data"]["default_of-a-machine__Secret"] = ""
        await inventory.write(client, remove=[ROLE])
        assert await inventory.read(client) == {HELLO, Reference("Secret", "default", "of-a-machine")}


def entry(manager: str, operation: str, *fields: str, **more: str) -> Json:
    return {
        "manager": manager,
        "operation": operation,
        "fieldsV1": {"f:data": {f"f:{each}": {} for each in fields}},
    } | more


def test_what_talos_updated_counts_as_applied_and_what_others_did_stays_theirs() -> None:
    found = {
        "metadata": {"managedFields": [entry("talos", "Update", "a"), entry("talosctl-linux-amd64", "Update", "b")]}
    }
    found["metadata"]["managedFields"] += [entry("talos", "Apply", "c"), entry("kubectl-edit", "Update", "d")]
    theirs, ours = managers.united(found) or []
    assert theirs == entry("kubectl-edit", "Update", "d")
    assert ours["operation"] == "Apply" and set(ours["fieldsV1"]["f:data"]) == {"f:a", "f:b", "f:c"}
    assert managers.united({"metadata": {"managedFields": [theirs, ours]}}) is None


def test_a_restart_or_a_status_makes_nobody_the_keeper_of_an_object() -> None:
    entries = [
        entry("kubectl-rollout", "Update"),
        entry("kubelet", "Update", subresource="status"),
        entry("talos", "Apply"),
    ]
    assert managers.others({"metadata": {"managedFields": entries}}) == []
    assert managers.others({"metadata": {"managedFields": [*entries, entry("helm", "Update")]}}) == ["helm"]


def test_a_conflict_says_who_has_which_fields() -> None:
    said = 'conflict with "kubectl" with subresource "scale" using apps/v1'
    error = KubernetesError("", 409, "", "Conflict", (Cause("FieldManagerConflict", ".spec.replicas", said),))
    assert managers.conflicts(error) == {"kubectl": [".spec.replicas"]}


async def test_what_is_in_a_namespace_is_named_unless_kubernetes_makes_it_or_it_goes_along() -> None:
    store, root = Store(), "/api/v1/namespaces/web/configmaps"
    store.put("/api/v1/namespaces/web", "Namespace")
    store.put(f"{root}/kube-root-ca.crt", "ConfigMap")
    store.put(f"{root}/owned", "ConfigMap", metadata={"ownerReferences": [{"name": "it"}]})
    async with store.client() as client:
        assert await held(client, store.objects["/api/v1/namespaces/web"]) == ""
        store.put(f"{root}/precious", "ConfigMap")
        assert await held(client, store.objects["/api/v1/namespaces/web"]) == "ConfigMap precious"


def deployment(updated: int, available: int, seen: int = 2) -> Json:
    status = {"observedGeneration": seen, "updatedReplicas": updated, "availableReplicas": available}
    return {"kind": "Deployment", "metadata": {"generation": 2}, "spec": {"replicas": 3}, "status": status}


@pytest.mark.parametrize(
    ("found", "down", "serves", "said"),
    [
        (deployment(3, 3), 0, True, ""),
        (deployment(3, 3, seen=1), 0, False, "its change is not taken up yet"),
        (deployment(1, 3), 0, False, "1 of 3 pods are new"),
        (deployment(3, 2), 0, True, "2 of 3 pods are available"),
        (deployment(3, 2), 0, False, ""),
        (deployment(3, 2), 1, True, ""),
    ],
)
def test_a_rollout_waits_for_new_pods_as_far_as_there_are_nodes(
    found: Json, down: int, serves: bool, said: str
) -> None:
    assert rollouts.rolls_out(found) and rollouts.behind(found, down=down, serves=serves) == said
