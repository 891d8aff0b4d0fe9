"""The whole way of a cluster to its manifests: from what machines list to what is deleted, and what never is."""

from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from talos_stacks.clients.kubernetes import Client, inventory
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.polling import Pace
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.manifests.run import bring
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider import refresh as refreshing
from tests.clients.kubernetes.store import Json, Store

MAPS = "/api/v1/namespaces/default/configmaps"
NOTES = f"/api/v1/namespaces/kube-system/configmaps/{inventory.NAME}"
NODES = "/api/v1/nodes"
TALOS_S: dict[str, list[Json]] = {"11-core-dns": []}
NOBODY = Credentials(b"", b"", b"")


def config_map(name: str, **data: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def configuration(names: list[str]) -> str:
    extra = [name for name in names if name.startswith("https://")]
    inline = [{"name": name, "contents": "a: b"} for name in names if name not in extra]
    return yaml.safe_dump({"cluster": {"inlineManifests": inline, "extraManifests": extra}})


@dataclass
class ControlPlane:
    """A machine as a client sees it: ``names`` are the manifests of its configuration, ``lists`` what it lists."""

    lists: dict[str, list[Json]]
    names: list[str] = field(default_factory=list)
    tag: str = "v1.13.9"
    staged: list[str] | None = None
    later: dict[str, list[Json]] | None = None

    async def version(self) -> Any:
        return SimpleNamespace(tag=self.tag)

    async def machine_configurations(self) -> dict[str, str]:
        sides = {"v1alpha1": self.names, "persistent": self.names if self.staged is None else self.staged}
        return {side: configuration(names) for side, names in sides.items()}

    async def manifests(self) -> dict[str, list[Json]]:
        found = self.lists
        if self.later is not None:
            self.lists, self.later = self.later, None
        return found


@dataclass
class Cluster:
    """Control planes and the store of their Kubernetes."""

    store: Store
    planes: dict[str, ControlPlane]
    said: list[str] = field(default_factory=list)

    @property
    def manifests(self) -> Manifests:
        """With names that may be shown."""
        return Manifests(tuple(Machine(name, name) for name in self.planes), frozenset({"own", "old"}), timeout=60)

    async def bring(self, *, prunes: bool = True) -> dict[str, str]:
        """Bring Kubernetes there."""
        return await bring(self.manifests, NOBODY, self.said.append, prunes=prunes)


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """One control plane with one manifest; an older one has left an object that Talos has noted."""
    store = Store()
    store.put(f"{MAPS}/old", "ConfigMap", "talos")
    store.put(NOTES, "ConfigMap", data={"default_old__ConfigMap": ""})
    found = Cluster(store, {"cp1": ControlPlane({**TALOS_S, "99-own": [config_map("own", a="b")]}, ["own"])})

    async def api(*_: object) -> Client:
        return store.client()

    async def client(fleet: Fleet, machine: Machine) -> ControlPlane:
        return found.planes[machine.name]

    monkeypatch.setattr(
        "talos_stacks.lifecycle.node.kubernetes_node.CLOSELY", Pace(1000.0, 1.0, 1000.0)
    )  # what is not there at once is missing
    monkeypatch.setattr(Fleet, "client", client)
    monkeypatch.setattr("talos_stacks.lifecycle.manifests.run.ready_api", api)
    monkeypatch.setattr("talos_stacks.lifecycle.provider.refresh.ready_api", api)
    return found


def there(cluster: Cluster) -> set[str]:
    return {path.rpartition("/")[2] for path in cluster.store.objects if path.startswith(MAPS)}


async def test_what_is_listed_is_made_and_what_is_not_is_deleted_and_a_second_run_changes_nothing(
    cluster: Cluster,
) -> None:
    assert await cluster.bring() == {} and there(cluster) == {"own"}
    assert cluster.said == [
        "ConfigMap default/own of the manifest own was made",
        "ConfigMap default/old is in no manifest any more and was deleted",
    ]
    cluster.said.clear()
    assert await cluster.bring() == {} and cluster.said == []


async def test_the_first_run_deletes_nothing_and_leaves_it_to_the_next_by_name(cluster: Cluster) -> None:
    left = {"ConfigMap default/old": "is in no manifest any more: it is deleted"}
    assert await cluster.bring(prunes=False) == left and there(cluster) == {"own", "old"}
    assert await refreshing.manifests(cluster.manifests, NOBODY) == {"drift": left}


async def test_an_object_is_noted_before_it_is_made_so_that_a_killed_run_leaves_none_behind(cluster: Cluster) -> None:
    await cluster.bring()
    assert [call.rpartition("/")[2] for call in cluster.store.calls][:2] == [inventory.NAME, "own"]


async def test_a_manifest_that_a_machine_could_not_fetch_is_named_and_nothing_is_deleted(cluster: Cluster) -> None:
    cluster.planes["cp1"].names.append("old")
    with pytest.raises(Refused, match=r"cp1 \(cp1\): .*last seen: it does not have the manifest old; .* dmesg"):
        await cluster.bring()
    assert there(cluster) == {"old"} and cluster.store.calls == []


async def test_an_extra_manifest_under_another_address_changes_and_prunes_its_objects(cluster: Cluster) -> None:
    for version, names in (("v1", ("extra", "dropped")), ("v2", ("extra",))):
        url = f"https://m.example/{version}.yaml"
        listed = {**TALOS_S, f"99-{url}": [config_map(name, a=version) for name in names]}
        cluster.planes["cp1"] = ControlPlane(listed, [url])
        await cluster.bring()
        assert there(cluster) == {*names} and cluster.store.objects[f"{MAPS}/extra"]["data"] == {"a": version}


async def test_a_name_that_can_be_a_secret_is_in_no_message(cluster: Cluster) -> None:
    cluster.planes["cp1"].names.append("https://m.example/?t=hunter2")
    with pytest.raises(Refused, match="a manifest whose name is a secret") as refused:
        await cluster.bring()
    assert "hunter2" not in str(refused.value)


async def test_a_machine_that_lists_none_of_talos_s_own_manifests_has_not_listed_all(cluster: Cluster) -> None:
    del cluster.planes["cp1"].lists["11-core-dns"]
    with pytest.raises(Refused, match="it does not have Talos's own manifests"):
        await cluster.bring()
    assert there(cluster) == {"old"}


async def test_what_one_control_plane_still_lists_is_not_deleted(cluster: Cluster) -> None:
    cluster.planes["cp2"] = ControlPlane({**TALOS_S, "99-old": [config_map("old")]}, ["old"], staged=["own"])
    assert await cluster.bring() == {"cp2": "keeps other manifests for its next boot"}
    assert there(cluster) == {"own", "old"}


async def test_a_list_that_changes_meanwhile_is_gone_through_again_before_anything_is_deleted(cluster: Cluster) -> None:
    plane = cluster.planes["cp1"]
    plane.later = {**plane.lists, "99-old": [config_map("old", a="new")]}
    await cluster.bring()
    assert there(cluster) == {"own", "old"} and cluster.store.objects[f"{MAPS}/old"]["data"] == {"a": "new"}


async def test_talos_before_1_13_notes_nothing_and_so_nothing_is_deleted(cluster: Cluster) -> None:
    cluster.planes["cp2"] = ControlPlane(TALOS_S, tag="v1.12.4")
    await cluster.bring()
    assert there(cluster) == {"own", "old"}
    assert "annotations" not in cluster.store.objects[f"{MAPS}/own"]["metadata"]


async def test_an_object_that_kubernetes_refuses_is_named_with_a_cure_and_nothing_is_deleted(cluster: Cluster) -> None:
    cluster.store.fixed.add(f"{MAPS}/own")
    said = r"ConfigMap default/own of the manifest own: spec.selector never changes .*\n.*`kubectl delete` the object"
    with pytest.raises(Refused, match=said) as refused:
        await cluster.bring()
    assert there(cluster) == {"old"} and "hunter2" not in str(refused.value)


async def test_what_somebody_took_over_is_named_once_with_what_to_do_and_is_no_drift(cluster: Cluster) -> None:
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "flux", data={"a": "theirs"})
    cluster.store.kept[f"{MAPS}/own"] = {".data.a": "flux"}
    await cluster.bring()
    (line,) = (line for line in cluster.said if "took over" in line)
    assert line.startswith("ConfigMap default/own of the manifest own: flux took over what would change")
    assert "take it out of the patch to hand it over for good, or take it back (docs/operations.md" in line
    assert await refreshing.manifests(cluster.manifests, NOBODY) == {"drift": None}


async def test_a_cluster_whose_nodes_cannot_run_pods_is_not_waited_for(cluster: Cluster) -> None:
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 1}}
    cluster.planes["cp1"].lists["99-own"] = [web]
    node = {"metadata": {"name": "a"}, "status": {"conditions": [{"type": "Ready", "status": "False"}]}}
    cluster.store.objects[f"{NODES}/a"] = node
    await cluster.bring()
    node["status"]["conditions"][0]["status"] = "True"  # type: ignore[index]
    with pytest.raises(Refused, match=r"waited .* for the pods of its manifests.*Deployment default/web: 0 of 1 pods"):
        await cluster.bring()


async def test_machines_that_list_no_manifests_change_nothing_and_it_is_said(cluster: Cluster) -> None:
    cluster.planes["cp1"].lists = {}
    assert await cluster.bring() == {} and cluster.store.calls == []
    assert cluster.said == ["the control planes list no manifests: nothing is brought to Kubernetes"]


async def test_nothing_is_deleted_where_machines_stop_listing_on_the_way(cluster: Cluster) -> None:
    cluster.planes["cp1"].later = {}
    with pytest.raises(Refused, match="list no manifests any more; nothing was deleted"):
        await cluster.bring()
    assert there(cluster) == {"own", "old"}
