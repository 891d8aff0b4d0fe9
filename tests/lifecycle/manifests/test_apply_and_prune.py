"""Applying and pruning single objects, respecting other owners, and diffing the Manifests resource."""

from typing import Any

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, ownership
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome, describe_rejection
from talos_stacks.lifecycle.manifests.prune import Pruner, PruneResult
from talos_stacks.lifecycle.manifests.spec import changed, failures
from tests.clients.kubernetes.store import Json, Store

CLAIM = "/api/v1/namespaces/web/persistentvolumeclaims/orders"
MAPS = "/api/v1/namespaces/default/configmaps"
WEB = "/apis/apps/v1/namespaces/default/deployments/web"
INVENTORY = f"/api/v1/namespaces/kube-system/configmaps/{ownership.TALOS_INVENTORY}"


def config_map(name: str, **data: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def deployment(**spec: Any) -> Json:
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}


async def applied(store: Store, *objects: Json, dry_run: bool = False) -> Outcome:
    async with store.client() as client:
        applying = Applier(client, inventory_name=ownership.TALOS_INVENTORY, dry_run=dry_run)
        return await applying.run(await applying.resolve({"99-own": objects}))


async def pruned(store: Store, *entries: str, wanted: tuple[Reference, ...] = ()) -> PruneResult:
    store.put(INVENTORY, "ConfigMap", data=dict.fromkeys(entries, ""))
    async with store.client() as client:
        return await Pruner(client, Objects(client), wanted, [ownership.TALOS_INVENTORY]).run()


def by_name(results: dict[Reference, str]) -> dict[str, str]:
    return {str(reference): text for reference, text in results.items()}


async def test_objects_are_created_in_dependency_order_and_annotated() -> None:
    store = Store()
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "own"}}
    outcome = await applied(store, deployment(replicas=1), config_map("a", b="c"), namespace)
    assert [call.rpartition("/")[2] for call in store.calls] == ["own", "a", "web"]
    assert store.objects[f"{MAPS}/a"]["metadata"]["annotations"] == {
        ownership.INVENTORY_ANNOTATION: ownership.TALOS_INVENTORY
    }
    assert set(outcome.changed.values()) == {"is missing"}


async def test_only_differing_objects_count_as_changed() -> None:
    store = Store()
    await applied(store, config_map("a", b="c"))
    assert (await applied(store, config_map("a", b="c"))).changed == {}
    assert by_name((await applied(store, config_map("a", b="d"))).changed) == {"ConfigMap default/a": "differs"}


async def test_adding_the_inventory_annotation_is_not_a_change() -> None:
    """This happens to every object after the upgrade to the first Talos version with an inventory."""
    store = Store()
    store.put(f"{MAPS}/a", "ConfigMap", apiVersion="v1", data={"b": "c"}, metadata={"namespace": "default"})
    assert (await applied(store, config_map("a", b="c"))).changed == {}
    assert ownership.inventory_of(store.objects[f"{MAPS}/a"]) == ownership.TALOS_INVENTORY


async def test_dry_run_reports_changes_without_writing() -> None:
    store = Store()
    outcome = await applied(store, config_map("a", b="c"), dry_run=True)
    assert by_name(outcome.changed) == {"ConfigMap default/a": "is missing"} and store.calls == []


async def test_taken_over_objects_are_skipped_and_the_rest_applied() -> None:
    store = Store()
    store.put(f"{MAPS}/theirs", "ConfigMap", "talos", "argocd-controller", data={"b": "theirs"})
    store.kept[f"{MAPS}/theirs"] = {".data.b": "argocd-controller"}
    store.put(f"{MAPS}/of-flux", "ConfigMap", metadata={"annotations": {ownership.INVENTORY_ANNOTATION: "flux"}})
    store.put(f"{MAPS}/ours", "ConfigMap", "talos", data={"b": "old"})
    objects = config_map("theirs", b="ours"), config_map("of-flux"), config_map("ours", b="new"), config_map("gone")
    outcome = await applied(store, *objects)
    assert by_name(outcome.taken_over) == {
        "ConfigMap default/theirs": "argocd-controller",
        "ConfigMap default/of-flux": "the inventory flux",
    }
    assert store.objects[f"{MAPS}/theirs"]["data"] == {"b": "theirs"}
    assert by_name(outcome.changed) == {"ConfigMap default/ours": "differs"}
    assert f"{MAPS}/gone" not in store.objects


@pytest.mark.parametrize(
    ("marker", "owner"),
    [
        ({"annotations": {"argocd.argoproj.io/tracking-id": "apps:/ConfigMap:default/a"}}, "Argo CD"),
        ({"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}, "Flux"),
        ({"labels": {"helm.toolkit.fluxcd.io/name": "apps"}}, "Flux"),
    ],
)
async def test_gitops_marker_prevents_any_write(marker: dict[str, Any], owner: str) -> None:
    store = Store()
    store.put(f"{MAPS}/a", "ConfigMap", "talos", data={"b": "1"}, metadata=marker)
    assert list((await applied(store, config_map("a", b="2"))).taken_over.values()) == [owner]
    assert store.calls == []


async def test_scaled_deployment_keeps_only_its_replica_count() -> None:
    store = Store()
    store.put(WEB, "Deployment", spec={"replicas": 5, "paused": True})
    store.kept[WEB] = {".spec.replicas": "kubectl"}
    outcome = await applied(store, deployment(replicas=2, paused=False))
    assert outcome.taken_over == {} and store.objects[WEB]["spec"] == {"replicas": 5, "paused": False}


async def test_immutable_field_is_rejected_without_showing_its_value() -> None:
    store = Store(fixed={WEB})
    store.put(WEB, "Deployment", spec={"selector": {"a": "b"}})
    outcome = await applied(store, deployment(selector={"a": "c"}))
    assert by_name(outcome.rejected) == {"Deployment default/web": "spec.selector is immutable"}
    assert store.calls == []


async def test_unavailable_server_and_pending_crd_are_retryable() -> None:
    store = Store(fails=1)
    pool = {"apiVersion": "cilium.io/v2", "kind": "Pool", "metadata": {"name": "a"}}
    outcome = await applied(store, config_map("a"), pool)
    assert by_name(outcome.waiting) == {"ConfigMap default/a": "Kubernetes rejects the object (ServiceUnavailable)"}
    assert by_name(outcome.rejected) == {"Pool a": "Kubernetes has no kind Pool in cilium.io/v2"}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "pools.cilium.io"},
        "spec": {"group": "cilium.io", "names": {"kind": "Pool"}},
    }
    assert "Pool a" in by_name((await applied(store, definition, pool)).waiting)


@pytest.mark.parametrize(
    ("verbs", "group", "is_expected"),
    [(["create", "get"], "cilium.io", True), (["get"], "cilium.io", False), (["create"], "example.net", False)],
)
async def test_kind_that_an_operator_may_define_is_retryable(verbs: list[str], group: str, is_expected: bool) -> None:
    rules = [
        {"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": verbs},
        {"apiGroups": [group], "resources": ["pools"], "verbs": ["list"]},
    ]
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "a"}}
    pool = {"apiVersion": "cilium.io/v2", "kind": "Pool", "metadata": {"name": "a"}}
    outcome = await applied(Store(), role | {"rules": rules}, pool)
    assert "Pool a" in by_name(outcome.waiting if is_expected else outcome.rejected)


async def test_secret_string_data_is_sent_as_data() -> None:
    store = Store()
    await applied(store, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"b": "c"}})
    (secret,) = store.objects.values()
    assert secret["data"] == {"b": "Yw=="} and "stringData" not in secret


async def test_only_unlisted_objects_are_pruned() -> None:
    store = Store()
    for name in ("old", "new"):
        store.put(f"{MAPS}/{name}", "ConfigMap", "talos")
    entries = ("default_old__ConfigMap", "default_new__ConfigMap", "default_gone__ConfigMap")
    result = await pruned(store, *entries, wanted=(Reference("ConfigMap", "default", "new"),))
    assert list(map(str, result.deleted)) == ["ConfigMap default/old"] and f"{MAPS}/old" not in store.objects
    assert store.objects[INVENTORY]["data"] == {"default_new__ConfigMap": ""} and f"{MAPS}/new" in store.objects


async def test_taken_over_objects_leave_inventory_but_are_not_deleted() -> None:
    store = Store()
    store.put(f"{MAPS}/theirs", "ConfigMap", "talos", "kustomize-controller")
    store.put("/api/v1/namespaces/web", "Namespace", "talos")
    store.put("/api/v1/namespaces/web/configmaps/precious", "ConfigMap", "kubectl")
    result = await pruned(store, "default_theirs__ConfigMap", "_web__Namespace")
    assert result.deleted == [] and store.objects[INVENTORY]["data"] == {}
    assert by_name(result.kept) == {
        "ConfigMap default/theirs": "kustomize-controller took it over",
        "Namespace web": "it contains ConfigMap precious, which would be deleted too",
    }


def owned_by(kind: str, path: str) -> dict[str, object]:
    owner = {"apiVersion": "v1" if kind == "Pod" else "apps/v1", "kind": kind, "name": path.rpartition("/")[2]}
    return {"namespace": "web", "ownerReferences": [owner | {"uid": path}]}


async def test_claims_and_volumes_are_kept_and_named() -> None:
    store = Store()
    store.put(CLAIM, "PersistentVolumeClaim", "talos", metadata={"namespace": "web"})
    store.put("/api/v1/persistentvolumes/disk", "PersistentVolume", "talos")
    store.put("/api/v1/namespaces/web", "Namespace", "talos")
    result = await pruned(store, "web_orders__PersistentVolumeClaim", "_disk__PersistentVolume", "_web__Namespace")
    assert result.deleted == [] and store.objects[INVENTORY]["data"] == {}
    assert {name: reason.partition(";")[0] for name, reason in by_name(result.kept).items()} == {
        "PersistentVolume disk": "it holds data",
        "PersistentVolumeClaim web/orders": "it holds data",
        "Namespace web": "it contains PersistentVolumeClaim orders, which would be deleted too",
    }


@pytest.mark.parametrize("owner", ["StatefulSet", "Pod"])
async def test_object_is_kept_if_a_lasting_claim_would_be_deleted_with_it(owner: str) -> None:
    store, top = Store(), "/apis/apps/v1/namespaces/web/deployments/shop"
    between = "/api/v1/namespaces/web/pods/db" if owner == "Pod" else "/apis/apps/v1/namespaces/web/statefulsets/db"
    store.put(top, "Deployment", "talos")
    store.put(between, owner, metadata=owned_by("Deployment", top))
    store.put(CLAIM, "PersistentVolumeClaim", metadata=owned_by(owner, between))
    store.put("/api/v1/namespaces/web", "Namespace", "talos")
    kept = by_name((await pruned(store, "web_shop_apps_Deployment", "_web__Namespace")).kept)
    assert (top in store.objects) is (owner != "Pod") and "Namespace web" in kept
    assert ("it owns the claim web/orders" in kept.get("Deployment web/shop", "")) is (owner != "Pod")


async def test_object_that_its_chart_asks_to_keep_is_not_deleted() -> None:
    store = Store()
    store.put(f"{MAPS}/keys", "ConfigMap", "talos")
    store.objects[f"{MAPS}/keys"]["metadata"]["annotations"] = {"helm.sh/resource-policy": "keep"}
    result = await pruned(store, "default_keys__ConfigMap")
    assert (
        f"{MAPS}/keys" in store.objects and "helm.sh/resource-policy" in by_name(result.kept)["ConfigMap default/keys"]
    )


async def test_namespaced_entry_for_cluster_scoped_object_deletes_nothing() -> None:
    store, path = Store(), "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:a"
    store.put(path, "ClusterRole", "talos")
    role = Reference("ClusterRole", "", "system:a", "rbac.authorization.k8s.io")
    await pruned(store, "kube-system_system__a_rbac.authorization.k8s.io_ClusterRole", wanted=(role,))
    assert path in store.objects and store.objects[INVENTORY]["data"] == {}


def test_type_error_names_the_field_and_is_not_retried() -> None:
    """Kubernetes responds with status 500, and quotes the value."""
    message = (
        "failed to create typed patch object (default/a; /v1, Kind=ConfigMap): .data.b: expected string, got 12345"
    )
    error = KubernetesError("", 500, message)
    assert describe_rejection(error) == "data.b: expected string" and not error.is_transient


def test_diff_reports_added_changed_and_removed_manifests() -> None:
    state = {
        "talos": "v1.13.9",
        "settings": "a",
        "manifests": {"old": "a", "b.c": "a", "same": "a"},
        "drift": {"x": "y"},
    }
    inputs = {
        "talos": "v1.13.9",
        "settings": UNKNOWN,
        "manifests": {"b.c": "b", "same": "a", "new": "a", "later": UNKNOWN},
    }
    assert changed(state, inputs) == {
        'manifests["old"]': "removed",
        'manifests["b.c"]': "changed",
        'manifests["new"]': "added",
        "drift": "removed",
    }
    assert list(failures({**inputs, "controlPlanes": [], "timeout": 1, "living": True})) == []
    assert ("talos", "is missing") in failures({})


async def test_deployment_is_pruned_after_our_own_patch() -> None:
    store = Store()
    store.put(WEB, "Deployment", "talos")
    async with store.client() as client:
        await client.merge(WEB, {"spec": {"template": {"metadata": {"annotations": {"restarted": "now"}}}}})
    assert [entry["manager"] for entry in store.objects[WEB]["metadata"]["managedFields"]] == ["talos", "talos-stacks"]
    assert not (await pruned(store, "default_web_apps_Deployment")).kept and WEB not in store.objects


async def test_deployment_is_pruned_after_a_patch_of_an_earlier_release() -> None:
    store = Store()
    store.put(WEB, "Deployment", "talos", "python-httpx")
    assert not (await pruned(store, "default_web_apps_Deployment")).kept and WEB not in store.objects


async def test_object_that_we_apply_under_our_own_name_is_not_pruned() -> None:
    store = Store()
    store.put(WEB, "Deployment", metadata={"managedFields": [{"manager": "talos-stacks", "operation": "Apply"}]})
    assert (await pruned(store, "default_web_apps_Deployment")).kept and WEB in store.objects


async def test_manifest_overwrites_a_field_that_we_have_patched() -> None:
    store = Store(kept={WEB: {".spec.paused": "talos-stacks"}})
    store.put(WEB, "Deployment", "talos-stacks", spec={"paused": True})
    assert not (await applied(store, deployment(paused=False))).taken_over
    assert store.objects[WEB]["spec"] == {"paused": False}
