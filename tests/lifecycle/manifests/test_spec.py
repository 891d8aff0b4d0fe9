"""Bringing Kubernetes to manifests: what is applied, what is left to others, what is deleted."""

from typing import Any

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, inventory
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from talos_stacks.lifecycle.manifests.apply import Applying, Outcome
from talos_stacks.lifecycle.manifests.errors import passes, why
from talos_stacks.lifecycle.manifests.prune import Pruning, Unlisted
from talos_stacks.lifecycle.manifests.spec import changed, failures
from talos_stacks.lifecycle.provider.unknown import UNKNOWN
from tests.clients.kubernetes.store import Json, Store

MAPS = "/api/v1/namespaces/default/configmaps"
WEB = "/apis/apps/v1/namespaces/default/deployments/web"
NOTES = f"/api/v1/namespaces/kube-system/configmaps/{inventory.NAME}"


def config_map(name: str, **data: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def deployment(**spec: Any) -> Json:
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}


async def applied(store: Store, *objects: Json, dry_run: bool = False) -> Outcome:
    async with store.client() as client:
        applying = Applying(client, inventoried=True, dry_run=dry_run)
        return await applying.run(await applying.wanted({"99-own": objects}))


async def pruned(store: Store, *noted: str, wanted: tuple[Reference, ...] = ()) -> Unlisted:
    store.put(NOTES, "ConfigMap", data=dict.fromkeys(noted, ""))
    async with store.client() as client:
        return await Pruning(client, Objects(client), wanted).run()


def said(found: dict[Reference, str]) -> dict[str, str]:
    return {str(reference): words for reference, words in found.items()}


async def test_objects_are_made_in_the_order_in_which_they_need_each_other_and_noted_as_talos_s() -> None:
    store = Store()
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "own"}}
    outcome = await applied(store, deployment(replicas=1), config_map("a", b="c"), space)
    assert [call.rpartition("/")[2] for call in store.calls] == ["own", "a", "web"]
    assert store.objects[f"{MAPS}/a"]["metadata"]["annotations"] == {inventory.ANNOTATION: inventory.NAME}
    assert set(outcome.changed.values()) == {"is missing"}


async def test_what_is_as_it_should_be_is_no_change() -> None:
    store = Store()
    await applied(store, config_map("a", b="c"))
    assert (await applied(store, config_map("a", b="c"))).changed == {}
    assert said((await applied(store, config_map("a", b="d"))).changed) == {"ConfigMap default/a": "differs"}


async def test_an_object_that_only_gets_its_note_is_no_change() -> None:
    """As all of them do after the upgrade to the first Talos that keeps an inventory."""
    store = Store()
    store.put(f"{MAPS}/a", "ConfigMap", apiVersion="v1", data={"b": "c"}, metadata={"namespace": "default"})
    assert (await applied(store, config_map("a", b="c"))).changed == {}
    assert inventory.owner(store.objects[f"{MAPS}/a"]) == inventory.NAME


async def test_a_dry_run_sees_what_would_change_and_changes_nothing() -> None:
    store = Store()
    outcome = await applied(store, config_map("a", b="c"), dry_run=True)
    assert said(outcome.changed) == {"ConfigMap default/a": "is missing"} and store.calls == []


async def test_an_object_that_somebody_else_took_over_stays_as_it_is_and_the_others_are_applied() -> None:
    store = Store()
    store.put(f"{MAPS}/theirs", "ConfigMap", "talos", "argocd-controller", data={"b": "theirs"})
    store.kept[f"{MAPS}/theirs"] = {".data.b": "argocd-controller"}
    store.put(f"{MAPS}/of-flux", "ConfigMap", metadata={"annotations": {inventory.ANNOTATION: "flux"}})
    outcome = await applied(store, config_map("theirs", b="ours"), config_map("of-flux"), config_map("ours"))
    assert said(outcome.kept) == {
        "ConfigMap default/theirs": "argocd-controller",
        "ConfigMap default/of-flux": "the inventory flux",
    }
    assert store.objects[f"{MAPS}/theirs"]["data"] == {"b": "theirs"}
    assert said(outcome.changed) == {"ConfigMap default/ours": "is missing"}


@pytest.mark.parametrize(
    ("mark", "by"),
    [
        ({"annotations": {"argocd.argoproj.io/tracking-id": "apps:/ConfigMap:default/a"}}, "Argo CD"),
        ({"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}, "Flux"),
        ({"labels": {"helm.toolkit.fluxcd.io/name": "apps"}}, "Flux"),
    ],
)
async def test_what_was_handed_over_is_left_alone_before_the_first_change(mark: dict[str, Any], by: str) -> None:
    store = Store()
    store.put(f"{MAPS}/a", "ConfigMap", "talos", data={"b": "1"}, metadata=mark)
    assert list((await applied(store, config_map("a", b="2"))).kept.values()) == [by]
    assert store.calls == []


async def test_who_scales_a_deployment_keeps_its_replicas_and_nothing_else() -> None:
    store = Store()
    store.put(WEB, "Deployment", spec={"replicas": 5, "paused": True})
    store.kept[WEB] = {".spec.replicas": "kubectl"}
    outcome = await applied(store, deployment(replicas=2, paused=False))
    assert outcome.kept == {} and store.objects[WEB]["spec"] == {"replicas": 5, "paused": False}


async def test_a_field_that_never_changes_is_refused_without_its_value_and_nothing_is_made_anew() -> None:
    store = Store(fixed={WEB})
    store.put(WEB, "Deployment", spec={"selector": {"a": "b"}})
    outcome = await applied(store, deployment(selector={"a": "c"}))
    assert said(outcome.refused) == {"Deployment default/web": "spec.selector never changes in an object that is there"}
    assert store.calls == []


async def test_a_server_that_is_away_is_waited_for_and_an_unknown_kind_is_refused_unless_it_is_coming() -> None:
    store = Store(fails=1)
    pool = {"apiVersion": "cilium.io/v2", "kind": "Pool", "metadata": {"name": "a"}}
    outcome = await applied(store, config_map("a"), pool)
    assert said(outcome.waiting) == {"ConfigMap default/a": "Kubernetes refuses it (ServiceUnavailable)"}
    assert said(outcome.refused) == {"Pool a": "Kubernetes knows no Pool of cilium.io/v2"}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "pools.cilium.io"},
        "spec": {"group": "cilium.io", "names": {"kind": "Pool"}},
    }
    assert "Pool a" in said((await applied(store, definition, pool)).waiting)


async def test_a_text_of_a_secret_is_sent_as_data_so_that_it_can_be_taken_out_again() -> None:
    store = Store()
    await applied(store, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"b": "c"}})
    (secret,) = store.objects.values()
    assert secret["data"] == {"b": "Yw=="} and "stringData" not in secret


async def test_what_no_manifest_has_is_deleted_and_forgotten_and_what_one_has_stays() -> None:
    store = Store()
    for name in ("old", "new"):
        store.put(f"{MAPS}/{name}", "ConfigMap", "talos")
    notes = ("default_old__ConfigMap", "default_new__ConfigMap", "default_gone__ConfigMap")
    result = await pruned(store, *notes, wanted=(Reference("ConfigMap", "default", "new"),))
    assert list(map(str, result.deleted)) == ["ConfigMap default/old"] and f"{MAPS}/old" not in store.objects
    assert store.objects[NOTES]["data"] == {"default_new__ConfigMap": ""} and f"{MAPS}/new" in store.objects


async def test_what_was_handed_over_is_forgotten_and_not_deleted() -> None:
    store = Store()
    store.put(f"{MAPS}/theirs", "ConfigMap", "talos", "kustomize-controller")
    store.put("/api/v1/namespaces/web", "Namespace", "talos")
    store.put("/api/v1/namespaces/web/configmaps/precious", "ConfigMap", "kubectl")
    result = await pruned(store, "default_theirs__ConfigMap", "_web__Namespace")
    assert result.deleted == [] and store.objects[NOTES]["data"] == {}
    assert said(result.stays) == {
        "ConfigMap default/theirs": "kustomize-controller took it over",
        "Namespace web": "ConfigMap precious in it would be deleted too",
    }


async def test_a_note_of_talos_1_13_with_a_namespace_too_many_deletes_nothing() -> None:
    store, path = Store(), "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:a"
    store.put(path, "ClusterRole", "talos")
    role = Reference("ClusterRole", "", "system:a", "rbac.authorization.k8s.io")
    await pruned(store, "kube-system_system__a_rbac.authorization.k8s.io_ClusterRole", wanted=(role,))
    assert path in store.objects and store.objects[NOTES]["data"] == {}


def test_a_value_of_the_wrong_type_is_named_by_its_place_and_not_waited_for() -> None:
    """Kubernetes answers 500, and quotes the value."""
    said = "failed to create typed patch object (default/a; /v1, Kind=ConfigMap): .data.b: expected string, got 12345"
    error = KubernetesError("", 500, said)
    assert why(error) == "data.b: expected string" and not passes(error)


def test_the_record_says_which_manifests_change_and_how() -> None:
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
