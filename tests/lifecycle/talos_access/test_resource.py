"""The TalosAccess resource: granting, revoking and refreshing, against a fake Kubernetes API."""

from dataclasses import dataclass, field
from typing import Any

import httpx
import pytest

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos import Credentials
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call, Values
from talos_stacks.engine.plugin.resources.cluster import TalosAccessResource
from talos_stacks.lifecycle.health.polling import Backoff
from tests.clients.kubernetes.store import Store

NAMESPACE = "/api/v1/namespaces/talos-access"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/talos-access"
ACCOUNTS = "/apis/talos.dev/v1alpha1/namespaces/talos-access/serviceaccounts"
INPUTS: dict[str, Any] = {
    "controlPlanes": [{"node": "cp1", "address": "192.0.2.1"}],
    "cluster": "lab",
    "endpoints": ["192.0.2.1"],
    "nodes": ["192.0.2.1", "192.0.2.2"],
    "groups": {"os:operator": ["sso:on-call", "sso:CN=Ops, O=A"], "os:etcd:backup": ["sso:on-call"]},
    "waits": True,
    "timeout": 60,
}
RESOURCE = TalosAccessResource()


@dataclass
class Cluster(Store):
    """A fake API server on which Talos's ServiceAccount controller acts at once."""

    has_crd: bool = True
    rejection: str = ""
    messages: list[str] = field(default_factory=list)

    @property
    def call(self) -> Call:
        return Call(lambda: Credentials(b"", b"", b""), self.messages.append)

    async def up(self, **changes: Any) -> Values:
        return await RESOURCE.create(INPUTS | changes, self.call)

    def groups(self, name: str) -> list[str]:
        return [subject["name"] for subject in self.objects[f"{RBAC}/rolebindings/{name}"]["subjects"]]

    def _handle(self, request: httpx.Request) -> httpx.Response:
        path, name = request.url.path, request.url.path.rpartition("/")[2]
        if path.startswith(ACCOUNTS) and not self.has_crd:
            return httpx.Response(404, text="404 page not found")
        response = super()._handle(request)
        if path.startswith(ACCOUNTS) and request.method == "PATCH":
            if self.rejection:
                self.objects[path]["status"] = {"failureReason": self.rejection}
            else:
                self.put(f"{NAMESPACE}/secrets/{name}", "Secret", metadata={"ownerReferences": [{"name": name}]})
        return response


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    fake = Cluster()

    async def api(*_: object) -> Client:
        return fake.client()

    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.FAST_BACKOFF", Backoff(0.0, 1.0, 0.0))
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.ready_api", api)
    return fake


@pytest.fixture
def two_polls(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.FAST_BACKOFF", Backoff(1e-9, 1e12, 1000.0))


async def test_each_group_may_read_only_its_own_secret(cluster: Cluster) -> None:
    assert await cluster.up() == {"drift": None}
    assert cluster.groups("operator") == ["sso:on-call", "sso:CN=Ops, O=A"]
    assert cluster.objects[f"{RBAC}/roles/etcd-backup"]["rules"] == [
        {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["etcd-backup"], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["cluster"], "verbs": ["get"]},
    ]
    assert cluster.objects[f"{ACCOUNTS}/etcd-backup"]["spec"] == {"roles": ["os:etcd:backup"]}
    assert cluster.objects[f"{NAMESPACE}/configmaps/cluster"]["data"] == {
        "name": "lab",
        "endpoints": "192.0.2.1",
        "nodes": "192.0.2.1 192.0.2.2",
        "roles": "os:etcd:backup os:operator",
    }
    cluster.calls.clear()
    await cluster.up()
    assert cluster.calls == []


async def test_removed_groups_lose_access_despite_manual_edits(cluster: Cluster) -> None:
    await cluster.up()
    cluster.kept[f"{RBAC}/rolebindings/operator"] = {".subjects": "kubectl-edit"}
    await cluster.up(groups={"os:operator": ["sso:on-call"]})
    assert cluster.groups("operator") == ["sso:on-call"]
    assert [path for path in cluster.objects if path.endswith("/etcd-backup")] == []


async def test_deletion_removes_every_object_and_can_be_repeated(cluster: Cluster) -> None:
    await cluster.up()
    cluster.fails = 2
    for _ in range(2):
        await RESOURCE.delete(INPUTS, cluster.call)
        assert cluster.objects == {}


async def test_deletion_keeps_the_objects_of_others(cluster: Cluster) -> None:
    await cluster.up()
    cluster.put(f"{RBAC}/roles/admin", "Role")
    await RESOURCE.delete(INPUTS, cluster.call)
    assert set(cluster.objects) == {NAMESPACE, f"{RBAC}/roles/admin"}
    assert cluster.messages[-1] == "warning: Namespace talos-access was kept: it contains Role admin"


async def test_existing_namespace_of_that_name_is_not_adopted(cluster: Cluster) -> None:
    cluster.put(NAMESPACE, "Namespace")
    with pytest.raises(OperationError, match="namespace talos-access already exists"):
        await cluster.up()
    await RESOURCE.delete(INPUTS, cluster.call)
    assert cluster.calls == []
    cluster.put(moved := "/api/v1/namespaces/other/secrets/mine", "Secret")
    del cluster.objects[NAMESPACE]
    await cluster.up()
    assert {NAMESPACE, moved} < set(cluster.objects)


@pytest.mark.usefixtures("two_polls")
async def test_timeout_shows_why_talos_issues_no_secret(cluster: Cluster) -> None:
    cluster.rejection = "Roles not allowed: [os:operator]"
    with pytest.raises(OperationError, match="talos-access/operator is rejected by Talos: Roles not allowed"):
        await cluster.up()


@pytest.mark.usefixtures("two_polls")
async def test_nothing_is_created_in_a_terminating_namespace(cluster: Cluster) -> None:
    labels = {"app.kubernetes.io/managed-by": "talos-stacks"}
    cluster.put(NAMESPACE, "Namespace", metadata={"labels": labels, "deletionTimestamp": "2026-01-01T00:00:00Z"})
    with pytest.raises(OperationError, match="is still being deleted"):
        await cluster.up()
    assert cluster.calls == []


async def test_staged_config_leaves_service_accounts_for_the_next_update(cluster: Cluster) -> None:
    cluster.has_crd = False
    outputs = await cluster.up(waits=False)
    assert "CustomResourceDefinition" in outputs["drift"]["ServiceAccount talos-access/operator"]
    assert RESOURCE.diff({**INPUTS, **outputs}, INPUTS).diffs == ["drift"]
    cluster.has_crd = True
    assert await cluster.up(waits=False) == {"drift": None}


async def test_refresh_finds_edited_missing_and_obsolete_objects(cluster: Cluster) -> None:
    await cluster.up()
    assert await RESOURCE.read(INPUTS, cluster.call) == {"drift": None}
    cluster.objects[f"{RBAC}/rolebindings/operator"]["subjects"].append({"kind": "User", "name": "guest"})
    del cluster.objects[f"{ACCOUNTS}/operator"]
    state = INPUTS | {"groups": {"os:operator": INPUTS["groups"]["os:operator"]}}
    drift = (await RESOURCE.read(state, cluster.call))["drift"]
    assert drift["RoleBinding talos-access/operator"] == "differs"
    assert drift["ServiceAccount talos-access/operator"] == "is missing"
    assert drift["RoleBinding talos-access/etcd-backup"] == "is obsolete"


def test_only_published_properties_cause_an_update() -> None:
    assert not RESOURCE.diff(INPUTS, INPUTS | {"timeout": 5, "waits": False}).changes
    assert RESOURCE.diff(INPUTS, INPUTS | {"nodes": [], "groups": {}}).diffs == ["nodes", "groups"]
    assert list(RESOURCE.failures(INPUTS | {"groups": []})) == [("groups", "has the wrong type")]
