"""Syncing manifests from the control planes' lists to Kubernetes, and the cases in which nothing may be pruned."""

import contextlib
import copy
import json
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
import yaml

from talos_stacks.clients.kubernetes import Client, ownership
from talos_stacks.clients.kubernetes.objects import Objects
from talos_stacks.clients.talos import Credentials, CredentialsError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.cluster import BootstrapManifestsResource, ManifestsResource
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, KUBELET, Condition
from talos_stacks.lifecycle.health.polling import ONE_TRY, Backoff
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.manifests import unverified
from talos_stacks.lifecycle.manifests.apply import UNCHECKED, describe_takeovers
from talos_stacks.lifecycle.manifests.run import (
    create_bootstrap_objects,
    record_new_cluster,
    sync_manifests,
    wait_for_entries,
    write_secrets,
)
from talos_stacks.lifecycle.manifests.spec import INVENTORIED, BootstrapManifests, Manifests, Secrets
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.clients.kubernetes.store import Json, Store
from tests.components.rollout.support import lab_topology
from tests.docs.outputs import assert_documented

MAPS = "/api/v1/namespaces/default/configmaps"
INVENTORY = f"/api/v1/namespaces/kube-system/configmaps/{ownership.TALOS_INVENTORY}"
NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "web", "labels": {"a": "b"}}}
SECRET = "/api/v1/namespaces/web/secrets/key"
NODES = "/api/v1/nodes"
AGENT = "/apis/apps/v1/namespaces/default/daemonsets/agent"
RECORD = f"/api/v1/namespaces/kube-system/configmaps/{unverified.NAME}"
TOPOLOGY = lab_topology()
BUILT_IN: dict[str, list[Json]] = {"11-core-dns": []}
NO_CREDENTIALS = Credentials(b"", b"", b"")


def config_map(name: str, **data: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def configuration(names: list[str]) -> str:
    extra = [name for name in names if name.startswith("https://")]
    inline = [{"name": name, "contents": "a: b"} for name in names if name not in extra]
    return yaml.safe_dump({"cluster": {"inlineManifests": inline, "extraManifests": extra}})


@dataclass
class ControlPlane:
    """A fake Talos client. ``names`` are the manifests in its config, and ``lists`` those that it reports."""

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

    async def resources(self, namespace: str, kind: str) -> dict[str, Any]:
        return {}

    async def manifests(self) -> dict[str, list[Json]]:
        listed = self.lists
        if self.later is not None:
            self.lists, self.later = self.later, None
        return listed


@dataclass
class Cluster:
    """Fake control planes and their fake Kubernetes API."""

    store: Store
    control_planes: dict[str, ControlPlane]
    messages: list[str] = field(default_factory=list)
    secrets: tuple[str, ...] = ()
    released: dict[str, str] | None = None

    @property
    def manifests(self) -> Manifests:
        """The resource's inputs, with the manifest names that are safe to show."""
        return Manifests(
            tuple(NodeRef(name, name) for name in self.control_planes),
            {"own": "", "old": ""},
            timeout=60,
            secrets=self.secrets,
            released=self.released,
        )

    async def sync(self, *, prunes: bool = True) -> dict[str, str]:
        return await sync_manifests(self.manifests, NO_CREDENTIALS, self.messages.append, prunes=prunes)


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """One control plane with one manifest, and an inventoried object that an earlier manifest left behind."""
    store = Store()
    store.put(f"{MAPS}/old", "ConfigMap", "talos")
    store.put(INVENTORY, "ConfigMap", data={"default_old__ConfigMap": ""})
    fake = Cluster(store, {"cp1": ControlPlane({**BUILT_IN, "99-own": [config_map("own", a="b")]}, ["own"])})

    async def api(*_: object) -> Client:
        return store.client()

    async def client(client_pool: ClientPool, machine: NodeRef) -> ControlPlane:
        return fake.control_planes[machine.name]

    one_poll = Backoff(1000.0, 1.0, 1000.0)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.FAST_BACKOFF", one_poll)
    monkeypatch.setattr(ClientPool, "client", client)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.ready_api", api)
    monkeypatch.setattr("talos_stacks.engine.plugin.refresh.ready_api", api)
    monkeypatch.setattr("talos_stacks.lifecycle.manifests.apply.ready_api", api)
    return fake


def config_maps(cluster: Cluster) -> set[str]:
    return {path.rpartition("/")[2] for path in cluster.store.objects if path.startswith(MAPS)}


async def test_sync_creates_and_prunes_and_is_idempotent(
    cluster: Cluster,
) -> None:
    assert await cluster.sync() == {} and config_maps(cluster) == {"own"}
    assert cluster.messages == [
        "ConfigMap default/own of manifest own was created",
        "ConfigMap default/old is no longer in any manifest and was deleted",
    ]
    cluster.messages.clear()
    assert await cluster.sync() == {} and cluster.messages == []


@pytest.mark.parametrize("tag", ["v1.14.0-rc.1", "v1.13.9-3-g0a1b2c3-dirty"])
async def test_prereleases_and_custom_builds_are_pruned(cluster: Cluster, tag: str) -> None:
    cluster.control_planes["cp1"].tag = tag
    assert await cluster.sync() == {} and config_maps(cluster) == {"own"}


async def test_kept_object_is_a_warning_with_its_reason(cluster: Cluster) -> None:
    cluster.store.put(f"{MAPS}/old", "ConfigMap", "talos", "kubectl-edit")
    await cluster.sync()
    kept = "ConfigMap default/old is no longer in any manifest but was kept: kubectl-edit took it over"
    assert f"warning: {kept}" in cluster.messages


async def test_first_sync_records_drift_instead_of_pruning(cluster: Cluster) -> None:
    left = {"ConfigMap default/old": "is no longer in any manifest and will be deleted"}
    assert await cluster.sync(prunes=False) == left and config_maps(cluster) == {"own", "old"}
    assert await refresh.manifests(cluster.manifests, NO_CREDENTIALS) == {"drift": left}


async def test_inventory_is_updated_before_objects_are_created(cluster: Cluster) -> None:
    await cluster.sync()
    assert [call.rpartition("/")[2] for call in cluster.store.calls][:2] == [ownership.TALOS_INVENTORY, "own"]


async def test_unfetched_manifest_is_named_and_blocks_pruning(cluster: Cluster) -> None:
    cluster.control_planes["cp1"].names.append("old")
    with pytest.raises(OperationError, match=r"cp1 \(cp1\): .*last seen: missing manifest old; .* dmesg"):
        await cluster.sync()
    assert config_maps(cluster) == {"old"} and cluster.store.calls == []


async def test_new_manifest_url_updates_and_prunes_its_objects(cluster: Cluster) -> None:
    for version, names in (("v1", ("extra", "dropped")), ("v2", ("extra",))):
        url = f"https://m.example/{version}.yaml"
        listed = {**BUILT_IN, f"99-{url}": [config_map(name, a=version) for name in names]}
        cluster.control_planes["cp1"] = ControlPlane(listed, [url])
        await cluster.sync()
        assert config_maps(cluster) == {*names} and cluster.store.objects[f"{MAPS}/extra"]["data"] == {"a": version}


async def test_secret_manifest_name_is_never_shown(cluster: Cluster) -> None:
    cluster.control_planes["cp1"].names.append("https://m.example/?t=hunter2")
    with pytest.raises(OperationError, match="a manifest whose name is a secret") as caught:
        await cluster.sync()
    assert "hunter2" not in str(caught.value)


async def test_list_without_builtin_manifests_is_incomplete(cluster: Cluster) -> None:
    del cluster.control_planes["cp1"].lists["11-core-dns"]
    with pytest.raises(OperationError, match="missing Talos's built-in manifests"):
        await cluster.sync()
    assert config_maps(cluster) == {"old"}


async def test_object_listed_by_any_control_plane_is_kept(cluster: Cluster) -> None:
    cluster.control_planes["cp2"] = ControlPlane({**BUILT_IN, "99-old": [config_map("old")]}, ["old"], staged=["own"])
    assert await cluster.sync() == {"cp2": "has different manifests staged for its next boot"}
    assert config_maps(cluster) == {"own", "old"}


async def test_list_changing_during_sync_is_applied_before_pruning(cluster: Cluster) -> None:
    node = cluster.control_planes["cp1"]
    node.later = {**node.lists, "99-old": [config_map("old", a="new")]}
    await cluster.sync()
    assert config_maps(cluster) == {"own", "old"} and cluster.store.objects[f"{MAPS}/old"]["data"] == {"a": "new"}


async def test_nothing_is_pruned_before_talos_1_13(cluster: Cluster) -> None:
    cluster.control_planes["cp2"] = ControlPlane(BUILT_IN, tag="v1.12.4")
    await cluster.sync()
    assert config_maps(cluster) == {"own", "old"}
    assert "annotations" not in cluster.store.objects[f"{MAPS}/own"]["metadata"]


async def test_rejected_object_is_named_and_blocks_pruning(cluster: Cluster) -> None:
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "talos")
    cluster.store.fixed.add(f"{MAPS}/own")
    expected = r"ConfigMap default/own of manifest own: spec.selector is immutable\n.*delete configmap own`, then"
    with pytest.raises(OperationError, match=expected) as caught:
        await cluster.sync()
    assert config_maps(cluster) == {"old", "own"} and "hunter2" not in str(caught.value)


async def test_object_that_kubeadm_created_needs_no_change_of_a_patch(cluster: Cluster) -> None:
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "kubeadm", data={"a": "theirs"})
    cluster.store.kept[f"{MAPS}/own"] = {".data.a": "kubeadm"}
    await cluster.sync()
    (line,) = (line for line in cluster.messages if "kubeadm" in line)
    assert "can stay" in line and "patch" not in line


async def test_taken_over_object_is_reported_once_and_is_not_drift(cluster: Cluster) -> None:
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "flux", data={"a": "theirs"})
    cluster.store.kept[f"{MAPS}/own"] = {".data.a": "flux"}
    await cluster.sync()
    (line,) = (line for line in cluster.messages if "took over" in line)
    assert line.startswith("note: ConfigMap default/own of manifest own: skipped, because flux took over the fields")
    assert "remove it from the patch to hand it over permanently, or take it back (docs/" in line
    assert await refresh.manifests(cluster.manifests, NO_CREDENTIALS) == {"drift": None}


FLUX = {"labels": {"helm.toolkit.fluxcd.io/name": "own"}}


@pytest.mark.parametrize(
    ("manager", "metadata", "tool"),
    [("talos", FLUX, "Flux"), ("argocd-controller", {}, "Argo CD"), ("helm", {}, "Helm")],
)
async def test_missing_object_of_a_taken_over_manifest_is_neither_created_nor_drift(cluster, manager, metadata, tool):
    unknown_kind = {"apiVersion": "example.net/v1", "kind": "Dropped", "metadata": {"name": "x"}}
    cluster.control_planes["cp1"].lists |= {
        "99-own": [config_map("dropped"), config_map("own"), unknown_kind],
        "99-old": [config_map("other")],
    }
    cluster.store.put(f"{MAPS}/own", "ConfigMap", manager, metadata=metadata)
    await cluster.sync()
    assert config_maps(cluster) == {"own", "other"}
    assert await refresh.manifests(cluster.manifests, NO_CREDENTIALS) == {"drift": None}
    (line,) = await describe_takeovers(cluster.manifests.control_planes, NO_CREDENTIALS, {"own"})
    assert line.startswith(f"manifest own is taken over by {tool}, so `up` does not create the missing ConfigMap")
    assert f"note: {line}" in cluster.messages
    if tool == "Flux":
        assert_documented("manifest-taken-over", line)


async def test_shared_namespace_and_manual_edit_do_not_take_over_a_manifest(cluster: Cluster) -> None:
    cluster.control_planes["cp1"].lists["99-own"] = [NAMESPACE, config_map("own"), config_map("deleted")]
    cluster.store.put("/api/v1/namespaces/web", "Namespace", metadata=FLUX)
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "kubectl-edit")
    assert await describe_takeovers(cluster.manifests.control_planes, NO_CREDENTIALS, None) == []
    await cluster.sync()
    assert config_maps(cluster) == {"own", "deleted"}


async def test_takeover_query_hides_secret_names_and_admits_a_failure(cluster: Cluster, monkeypatch) -> None:
    cluster.store.put(f"{MAPS}/own", "ConfigMap", metadata=FLUX)
    (line,) = await describe_takeovers(cluster.manifests.control_planes, NO_CREDENTIALS, set())
    assert line.startswith("a manifest whose name is a secret is taken over by Flux")
    monkeypatch.setattr(ControlPlane, "manifests", AsyncMock(side_effect=CredentialsError("expired")))
    assert await describe_takeovers(cluster.manifests.control_planes, NO_CREDENTIALS, None) == [UNCHECKED]


async def test_rollouts_are_only_awaited_with_a_ready_node(cluster: Cluster) -> None:
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 1}}
    cluster.control_planes["cp1"].lists["99-own"] = [web]
    node = {"metadata": {"name": "a"}, "status": {"conditions": [{"type": "Ready", "status": "False"}]}}
    cluster.store.objects[f"{NODES}/a"] = node
    await cluster.sync()
    node["status"]["conditions"][0]["status"] = "True"  # type: ignore[index]
    web["spec"] = {"replicas": 1, "image": "other"}
    with pytest.raises(
        OperationError, match=r"waited .* for the manifests' workloads.*Deployment default/web: 0 of 1 pods"
    ):
        await cluster.sync()


def add_unavailable_agent(cluster: Cluster, manifest: str = "99-own", image: str = "one") -> None:
    """List a DaemonSet, whose only pod is updated and not available if it is new."""
    agent = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "agent"}, "spec": {"image": image}}
    cluster.control_planes["cp1"].lists[manifest] = [agent]
    cluster.store.put(f"{NODES}/a", "Node", status={"conditions": [{"type": "Ready", "status": "True"}]})
    if AGENT not in cluster.store.objects:
        cluster.store.put(AGENT, "DaemonSet", metadata={"namespace": "default"}, spec={})
        set_available(cluster, 0)


def set_available(cluster: Cluster, count: int) -> None:
    status = {"desiredNumberScheduled": 1, "updatedNumberScheduled": 1, "numberAvailable": count}
    cluster.store.objects[AGENT]["status"] = status


def create_as_talos(cluster: Cluster, manifest: str = "99-own") -> None:
    """Create the DaemonSet before the sync, which then has nothing to change."""
    add_unavailable_agent(cluster, manifest)
    cluster.store.objects[AGENT] |= {"apiVersion": "apps/v1", "spec": {"image": "one"}}


async def open_entries(cluster: Cluster) -> list[str]:
    """Return the entries that the end of an update leaves open."""
    await wait_for_entries(TOPOLOGY, NO_CREDENTIALS, ONE_TRY)
    return [str(reference) for reference in await unverified.observe(cluster.store.client())]


async def deploy_healthy_agent(cluster: Cluster) -> None:
    add_unavailable_agent(cluster)
    set_available(cluster, 1)
    await cluster.sync()
    set_available(cluster, 0)


async def test_failed_revert_stays_open_until_the_workload_is_seen_healthy(cluster: Cluster) -> None:
    await deploy_healthy_agent(cluster)
    for image in ("two", "one"):
        add_unavailable_agent(cluster, image=image)
        with pytest.raises(OperationError, match="DaemonSet default/agent: 0 of 1 pods are available"):
            await cluster.sync()
    await cluster.sync()
    assert await open_entries(cluster) == ["DaemonSet default/agent"]
    set_available(cluster, 1)
    assert await open_entries(cluster) == []
    set_available(cluster, 0)
    assert await open_entries(cluster) == []


async def test_open_entry_fails_the_run_until_the_workload_is_healthy(cluster: Cluster, monkeypatch) -> None:
    add_unavailable_agent(cluster)
    with pytest.raises(OperationError):
        await cluster.sync()

    async def end_run() -> None:
        check = OutcomeCheck(TOPOLOGY, NO_CREDENTIALS, ONE_TRY)
        await check.repeat_gates()
        await check.wait_for_manifests()
        await check.require_nothing_open()

    entry = r"^DaemonSet default/agent: it has not been healthy .*: 0 of 1 pods are available; fix the cause"
    with pytest.raises(OperationError, match=entry):
        await end_run()
    with monkeypatch.context() as skipped:
        skipped.setenv(SKIP, "1")
        await end_run()
    with pytest.raises(OperationError, match=entry):
        await end_run()
    for available in (1, 0):
        set_available(cluster, available)
        await end_run()


async def test_workload_that_breaks_by_itself_blocks_no_other_change_of_its_manifest(cluster: Cluster) -> None:
    await deploy_healthy_agent(cluster)
    cluster.store.objects[AGENT]["status"]["updatedNumberScheduled"] = 0
    cluster.control_planes["cp1"].lists["99-own"].append(config_map("new"))
    await cluster.sync()
    assert "new" in config_maps(cluster) and await open_entries(cluster) == []


async def test_sync_that_is_killed_after_a_change_leaves_its_entry(cluster: Cluster, monkeypatch) -> None:
    await deploy_healthy_agent(cluster)
    add_unavailable_agent(cluster, image="two")
    apply = Client.apply

    async def apply_and_die(self, *arguments, dry_run, **options):
        live = await apply(self, *arguments, dry_run=dry_run, **options)
        if not dry_run:
            raise RuntimeError("killed")
        return live

    monkeypatch.setattr(Client, "apply", apply_and_die)
    with pytest.raises(RuntimeError, match="killed"):
        await cluster.sync()
    assert await open_entries(cluster) == ["DaemonSet default/agent"]


async def test_entry_that_cannot_be_written_first_does_not_stop_the_apply(cluster: Cluster, monkeypatch) -> None:
    await deploy_healthy_agent(cluster)
    add_unavailable_agent(cluster, image="repaired")
    merge = unverified.merge_data

    async def merge_once_repaired(*arguments):
        if cluster.store.objects[AGENT]["spec"]["image"] != "repaired":
            cluster.store.fails = 1
        await merge(*arguments)

    monkeypatch.setattr(unverified, "merge_data", merge_once_repaired)
    with pytest.raises(OperationError, match="DaemonSet default/agent: 0 of 1 pods are available"):
        await cluster.sync()


async def test_workload_that_talos_has_created_before_the_sync_is_open(cluster: Cluster) -> None:
    cluster.store.put(RECORD, "ConfigMap", data={"kube-system_coredns_apps_Deployment": "verified"})
    create_as_talos(cluster)
    await cluster.sync()
    assert await open_entries(cluster) == ["DaemonSet default/agent"]


@pytest.mark.parametrize("how", ["removed", "deleted", "taken over"])
async def test_user_ends_an_entry(cluster: Cluster, how: str) -> None:
    add_unavailable_agent(cluster)
    with pytest.raises(OperationError):
        await cluster.sync()
    if how == "removed":  # This Talos version prunes nothing, so the DaemonSet stays.
        cluster.control_planes["cp1"] = ControlPlane(BUILT_IN, tag="v1.12.4")
        await cluster.sync()
    elif how == "deleted":
        del cluster.store.objects[AGENT]
    else:
        cluster.store.objects[AGENT]["metadata"] |= FLUX
    assert await open_entries(cluster) == []


@pytest.mark.parametrize(
    ("manifest", "stored", "is_open"),
    [
        ("99-own", {"manifests": {"own": "before"}}, True),
        ("99-own", {"manifests": {"own": "now"}, "talos": "v1.13.0"}, False),
        ("99-own", None, False),
        ("10-kube-proxy", {"talos": "v1.13.0"}, True),
        ("10-kube-proxy", {"settings": "before"}, True),
        ("10-kube-proxy", {"manifests": {"own": "before", "(secret 1)": "now"}}, False),
        ("99-hidden", {"manifests": {"own": "now", "(secret 1)": "before"}}, True),
    ],
)
async def test_cluster_without_a_record_gets_entries_only_for_the_manifests_that_differ_from_the_state(
    cluster: Cluster, manifest: str, stored: Json | None, is_open: bool
) -> None:
    create_as_talos(cluster, manifest)
    inputs = replace(cluster.manifests, texts={"own": "now", "(secret 1)": "now"}).properties()
    call = Call(lambda: NO_CREDENTIALS, cluster.messages.append)
    await ManifestsResource().update(inputs | stored if stored else {}, inputs, call)
    assert bool(await open_entries(cluster)) is is_open


@pytest.mark.parametrize("is_listed", [True, False], ids=["listed", "bootstrap only"])
async def test_every_workload_of_a_new_cluster_is_open(cluster: Cluster, is_listed: bool) -> None:
    create_as_talos(cluster)
    await cluster.sync()  # as in a repetition of the first update
    node = cluster.control_planes[TOPOLOGY.bootstrap.name] = cluster.control_planes["cp1"]
    unlisted = [] if is_listed else node.lists.pop("99-own")
    assert await record_new_cluster(TOPOLOGY, NO_CREDENTIALS, ONE_TRY, unlisted)
    if unlisted:
        node.names, cluster.released = [], {"own": json.dumps(unlisted)}
    await cluster.sync()
    assert await open_entries(cluster) == ["DaemonSet default/agent"]


async def test_rollout_that_an_unavailable_node_excuses_gets_a_warning(cluster: Cluster) -> None:
    add_unavailable_agent(cluster, "99-own")
    cluster.store.put(f"{NODES}/b", "Node", status={"conditions": [{"type": "Ready", "status": "Unknown"}]})
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "controller": True}
    metadata = {"namespace": "default", "ownerReferences": [owner]}
    cluster.store.put("/api/v1/namespaces/default/pods/agent-b", "Pod", metadata=metadata, spec={"nodeName": "b"})
    await cluster.sync()
    assert "lacks an available Node: DaemonSet default/agent: 0 of 1 pods are available" in cluster.messages[-1]
    assert await open_entries(cluster) == ["DaemonSet default/agent"]


@pytest.mark.parametrize("held", ["b", "bc"])
async def test_stuck_daemon_set_is_not_awaited_if_every_dead_node_is_held(cluster: Cluster, held: str) -> None:
    add_unavailable_agent(cluster)
    cluster.store.objects[AGENT]["status"] = {"desiredNumberScheduled": 3}
    for name in "bc":
        cluster.store.put(f"{NODES}/{name}", "Node", status={"conditions": [{"type": "Ready", "status": "Unknown"}]})
    with pytest.raises(OperationError, match="repair b and c") if held == "b" else contextlib.nullcontext():
        await sync_manifests(replace(cluster.manifests, held=[*held]), NO_CREDENTIALS, print, prunes=True)


async def test_empty_manifest_list_is_reported_and_changes_nothing(cluster: Cluster) -> None:
    cluster.control_planes["cp1"].lists = {}
    assert await cluster.sync() == {} and cluster.store.calls == []
    assert cluster.messages == ["the control planes list no manifests, so there is nothing to apply"]


async def test_list_becoming_empty_during_sync_blocks_pruning(cluster: Cluster) -> None:
    cluster.control_planes["cp1"].later = {}
    with pytest.raises(OperationError, match="no longer list any manifests; nothing was deleted"):
        await cluster.sync()
    assert config_maps(cluster) == {"own", "old"}


def secret(value: str) -> Json:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key", "namespace": "web"}, "data": {"a": value}}


def secrets(cluster: Cluster, *namespaces: Json) -> Secrets:
    return Secrets(
        cluster.manifests.control_planes, {"web/key": json.dumps(secret("new"))}, json.dumps(namespaces), timeout=60
    )


async def write(cluster: Cluster, *namespaces: Json) -> dict[str, str]:
    cluster.secrets = ("web/key",)
    return await write_secrets(secrets(cluster, *namespaces), NO_CREDENTIALS, cluster.messages.append)


async def test_inline_secret_moves_over_while_the_old_config_still_runs(cluster: Cluster) -> None:
    node, objects = cluster.control_planes["cp1"], cluster.store.objects
    node.lists["99-own"] = [NAMESPACE, secret("old")]
    await cluster.sync()
    await write(cluster)
    assert "web_key__Secret" not in objects[INVENTORY]["data"]
    for listed in ([NAMESPACE, secret("old")], [NAMESPACE]):
        node.lists["99-own"] = listed
        objects[INVENTORY]["data"]["web_key__Secret"] = ""  # as a control plane with the old config does
        assert await refresh.manifests(cluster.manifests, NO_CREDENTIALS) == {"drift": None}
        await cluster.sync()
        assert (
            objects[SECRET]["data"] == {"a": "new"}
            and ownership.inventory_of(objects[SECRET]) == ownership.SECRETS_INVENTORY
        )
        assert "web_key__Secret" not in objects[INVENTORY]["data"]


@pytest.mark.parametrize("tag", ["v1.12.4", "v1.13.9"])
async def test_removed_secret_is_pruned_once_nothing_is_staged(cluster: Cluster, tag: str) -> None:
    await write(cluster, NAMESPACE)
    node = cluster.control_planes["cp1"]
    cluster.secrets, node.tag, node.staged = (), tag, ["other"]
    assert await cluster.sync() and SECRET in cluster.store.objects
    node.staged = None
    assert not await cluster.sync() and SECRET not in cluster.store.objects


async def test_secret_that_moves_into_a_patch_is_kept(cluster: Cluster) -> None:
    await write(cluster, NAMESPACE)
    cluster.secrets, cluster.control_planes["cp1"].lists["99-own"] = (), [secret("inline")]
    await cluster.sync()
    assert ownership.inventory_of(cluster.store.objects[SECRET]) == ownership.TALOS_INVENTORY


async def test_secret_waits_for_the_namespace_of_a_staged_manifest_url(cluster: Cluster) -> None:
    node = cluster.control_planes["cp1"]
    node.staged = ["https://m.example/web.yaml"]
    assert list(await write(cluster)) == ["Secret web/key"] and SECRET not in cluster.store.objects
    node.staged, node.lists["99-https://m.example/web.yaml"] = None, [NAMESPACE]
    assert await write(cluster) == {} and SECRET in cluster.store.objects
    assert cluster.store.objects["/api/v1/namespaces/web"]["metadata"]["labels"] == {"a": "b"}


async def test_refresh_finds_a_secret_that_a_restore_has_lost(cluster: Cluster) -> None:
    await write(cluster, NAMESPACE)
    assert await refresh.secrets(secrets(cluster), NO_CREDENTIALS) == {"drift": None}
    del cluster.store.objects[SECRET]
    assert await refresh.secrets(secrets(cluster), NO_CREDENTIALS) == {"drift": {"Secret web/key": "is missing"}}


async def test_missing_secret_of_a_taken_over_manifest_is_not_written(cluster: Cluster) -> None:
    spec = replace(secrets(cluster, NAMESPACE), origins={"web/key": "own"})
    cluster.store.put(f"{MAPS}/own", "ConfigMap", metadata=FLUX)
    await write_secrets(spec, NO_CREDENTIALS, cluster.messages.append)
    assert SECRET not in cluster.store.objects and "own is taken over by Flux" in cluster.messages[-1]
    assert await refresh.secrets(spec, NO_CREDENTIALS) == {"drift": None}
    cluster.store.put(f"{MAPS}/own", "ConfigMap", "talos")
    await write_secrets(spec, NO_CREDENTIALS, cluster.messages.append)
    assert SECRET in cluster.store.objects


async def test_released_objects_are_neither_changed_nor_pruned_nor_recreated(cluster: Cluster) -> None:
    node, objects = cluster.control_planes["cp1"], cluster.store.objects
    node.lists["99-own"] = [config_map("own", a="b"), config_map("removed")]
    await write(cluster, NAMESPACE)
    await cluster.sync()
    snapshot = copy.deepcopy(objects[INVENTORY])
    del objects[f"{MAPS}/removed"]
    objects[f"{MAPS}/own"]["data"] = {"a": "newer"}
    cluster.secrets, cluster.released = (), {"own": json.dumps([*node.lists["99-own"], secret("")])}

    node.staged = ["other"]
    await cluster.sync()
    assert objects[INVENTORY] == snapshot  # or else Talos would create the removed object at the next boot

    cluster.control_planes["cp1"] = ControlPlane(BUILT_IN)
    for _ in ("the handover", "a restore of etcd"):
        objects[INVENTORY] = copy.deepcopy(snapshot)
        drift = (await refresh.manifests(cluster.manifests, NO_CREDENTIALS))["drift"]
        assert set(drift.values()) == {INVENTORIED}
        assert await cluster.sync() == {} and objects[INVENTORY]["data"] == {}
    cluster.released = None
    await cluster.sync()
    assert config_maps(cluster) == {"own"} and objects[f"{MAPS}/own"]["data"] == {"a": "newer"} and SECRET in objects


def bootstrap_only(cluster: Cluster, *objects: Json, is_new: bool = True) -> BootstrapManifests:
    return BootstrapManifests(cluster.manifests.control_planes, ["cni"], {"cni": json.dumps(objects)}, is_new, 60)


async def test_bootstrap_objects_enter_no_inventory_and_are_left_to_their_new_owner(cluster: Cluster) -> None:
    spec, objects = bootstrap_only(cluster, config_map("agent"), config_map("proxy")), cluster.store.objects
    await create_bootstrap_objects(spec, NO_CREDENTIALS, cluster.messages.append)
    assert cluster.store.calls == [f"PATCH {MAPS}/agent", f"PATCH {MAPS}/proxy"]
    assert ownership.inventory_of(objects[f"{MAPS}/agent"]) == ""
    del objects[f"{MAPS}/proxy"]
    objects[f"{MAPS}/agent"]["metadata"] |= FLUX
    await create_bootstrap_objects(spec, NO_CREDENTIALS, cluster.messages.append)
    assert len(cluster.store.calls) == 2


async def test_bootstrap_objects_wait_for_an_unknown_kind_but_not_after_a_rejection(cluster: Cluster) -> None:
    custom = {"apiVersion": "example.net/v1", "kind": "Pool", "metadata": {"name": "x"}}
    spec = bootstrap_only(cluster, custom, config_map("agent"))
    with pytest.raises(OperationError, match=r"waited .* Kubernetes has no kind Pool"):
        await create_bootstrap_objects(spec, NO_CREDENTIALS, cluster.messages.append)
    cluster.store.fixed.add(f"{MAPS}/agent")
    with pytest.raises(OperationError, match=r"^ConfigMap default/agent of manifest cni: .* immutable"):
        await create_bootstrap_objects(spec, NO_CREDENTIALS, cluster.messages.append)


@pytest.mark.parametrize("is_new", [True, False])
async def test_bootstrap_objects_change_only_during_the_first_update(cluster: Cluster, is_new: bool) -> None:
    resource, state = BootstrapManifestsResource(), bootstrap_only(cluster).properties()
    inputs = bootstrap_only(cluster, config_map("agent"), is_new=is_new).properties()
    assert resource.diff(state, inputs).changes is is_new
    await resource.update(state, inputs, Call(lambda: NO_CREDENTIALS, cluster.messages.append))
    assert ("agent" in config_maps(cluster)) is is_new


async def test_rejected_secret_is_named_without_its_value(cluster: Cluster) -> None:
    cluster.store.fixed.add(SECRET)
    with pytest.raises(OperationError, match=r"Secret web/key: .* is immutable") as caught:
        await write(cluster, NAMESPACE)
    assert "hunter2" not in str(caught.value)


async def test_wait_for_an_api_server_names_what_the_best_control_plane_lacks(cluster, monkeypatch):
    async def unmet(condition, _, node):
        is_unmet = condition is (API_RESPONDS if node.name == "cp1" else KUBELET)
        return Unmet("it is down", "see its log", condition.name) if is_unmet else None

    cluster.control_planes["cp2"] = cluster.control_planes["cp1"]
    monkeypatch.setattr(Condition, "unmet", unmet)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.ready_api", ready_api)
    monkeypatch.setattr(ClientPool, "kubernetes_context", AsyncMock(side_effect=TimeoutError))
    with pytest.raises(OperationError, match="it is down; see its log"):
        await cluster.sync()
    assert cluster.messages == [
        "cp2 (cp2): waiting for a ready Kubernetes API server, which needs kubelet to be healthy on cp2"
    ]


async def test_marker_of_another_tool_in_our_own_manifest_is_no_takeover(cluster):
    copied = config_map("copied")
    copied["metadata"]["annotations"] = {"argocd.argoproj.io/tracking-id": "of another cluster"}
    cluster.control_planes["cp1"].lists["99-own"] = [copied, config_map("deleted")]
    await cluster.sync()
    del cluster.store.objects[f"{MAPS}/deleted"]
    await cluster.sync()
    assert f"{MAPS}/deleted" in cluster.store.objects


async def test_sync_without_changes_reads_each_object_once(cluster: Cluster, monkeypatch) -> None:
    await cluster.sync()
    paths, get = [], Objects.get
    monkeypatch.setattr(Objects, "get", lambda self, path: paths.append(path) or get(self, path))
    await cluster.sync()
    assert paths.count(f"{MAPS}/own") == 1
