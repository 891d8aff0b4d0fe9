"""The mini API server as kubectl sees it: Nodes work, and a kind that is not served gets a clear error."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.api.lifecycle import admin_kubeconfig
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context
from talos_stacks.simulator.machine.storage import StorageLayout
from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from tests.simulator.machine.lab import Lab, cluster_of
from tools.programs import find_program

KUBECTL = find_program("kubectl")
Kubectl = Callable[..., Awaitable[str]]
pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
cluster = cluster_of("cp1", "cp2", "w1")
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}


async def get(lab: Lab, path: str, headers: dict[str, str] | None = None, **options: Any) -> Response:
    authority = CertificateAuthority(lab.secrets.k8s.crt.encode(), lab.secrets.k8s.key.encode())
    pair = authority.issue("tester", [CLIENT_AUTH], organization="system:masters")
    return await send_request(lab.vip, 6443, client_context(authority.crt, pair), path, headers=headers, **options)


async def rows(lab: Lab, path: str = "/api/v1/nodes") -> dict[str, dict[str, str]]:
    table = (await get(lab, path, TABLE)).json()
    assert (table["kind"], table["apiVersion"]) == ("Table", "meta.k8s.io/v1")
    names = [column["name"] for column in table["columnDefinitions"]]
    records = [dict(zip(names, row["cells"], strict=True)) for row in table["rows"]]
    return {row["Name"]: row for row in records}


async def test_discovery_lists_only_the_served_kinds(cluster: Lab) -> None:
    assert (await get(cluster, "/api")).json()["versions"] == ["v1"]
    assert [group["name"] for group in (await get(cluster, "/apis")).json()["groups"]] == ["rbac.authorization.k8s.io"]
    resources = (await get(cluster, "/api/v1")).json()["resources"]
    assert [(resource["name"], resource["kind"], resource["namespaced"]) for resource in resources] == [
        *(("nodes", "Node", False), ("namespaces", "Namespace", False)),
        *(("secrets", "Secret", True), ("configmaps", "ConfigMap", True)),
    ]
    for path in ("/apis/apps/v1", "/openapi/v3", "/api/v1/namespaces/default/pods"):
        assert (await get(cluster, path)).status == 404


async def test_nodes_are_served_as_table(cluster: Lab) -> None:
    nodes = await rows(cluster)
    assert sorted(nodes) == ["cp1", "cp2", "w1"]
    assert nodes["cp1"]["Status"] == nodes["w1"]["Status"] == "Ready"
    assert (nodes["cp1"]["Roles"], nodes["w1"]["Roles"]) == ("control-plane", "<none>")
    assert nodes["w1"]["Internal-IP"] == cluster.named("w1").hardware.address
    assert nodes["w1"]["Age"][-1] in "sm"
    assert sorted(await rows(cluster, "/api/v1/nodes/w1")) == ["w1"]


async def test_cordoned_node_shows_scheduling_disabled(cluster: Lab) -> None:
    for unschedulable, status in ((True, "Ready,SchedulingDisabled"), (None, "Ready")):
        body = {"spec": {"unschedulable": unschedulable}}
        assert (await get(cluster, "/api/v1/nodes/w1", method="PATCH", body=body)).status == 200
        assert (await rows(cluster))["w1"]["Status"] == status


@pytest.mark.parametrize(
    ("selector", "names"),
    [
        ("node-role.kubernetes.io/control-plane", ["cp1", "cp2"]),
        ("kubernetes.io/hostname=w1", ["w1"]),
        ("kubernetes.io/hostname%3D%3Dw1,kubernetes.io/os%3Dlinux", ["w1"]),
        ("kubernetes.io/hostname=other", []),
    ],
)
async def test_label_selector_filters_nodes(cluster: Lab, selector: str, names: list[str]) -> None:
    assert sorted(await rows(cluster, f"/api/v1/nodes?limit=500&labelSelector={selector}")) == names


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("watch=true", "watch is not simulated"),
        ("fieldSelector=metadata.name%3Dw1", "fieldSelector is not simulated"),
        ("labelSelector=%21a", "the label selector !a is not simulated; use KEY or KEY=VALUE"),
    ],
)
async def test_unsupported_query_is_rejected(cluster: Lab, query: str, message: str) -> None:
    response = await get(cluster, f"/api/v1/nodes?{query}", TABLE)
    assert (response.status, response.json()["message"]) == (400, message)


@pytest.mark.parametrize(
    ("path", "plural"),
    [
        ("/api/v1/namespaces/kube-system/pods", "pods"),
        ("/api/v1/persistentvolumes", "persistentvolumes"),
        ("/apis/apps/v1/namespaces/kube-system/deployments", "deployments"),
    ],
)
async def test_write_to_a_fixed_list_is_rejected(cluster: Lab, path: str, plural: str) -> None:
    response = await get(cluster, path, method="POST", body={"metadata": {"name": "new"}})
    assert response.status == 405
    assert response.json()["message"] == f"the lab creates {plural} only with LAB_KUBERNETES=real"


@pytest.fixture
def kubectl(cluster: Lab, tmp_path: Path) -> Kubectl:
    if not KUBECTL:
        pytest.skip("kubectl is not on PATH")
    session = cluster.named("cp1").session
    assert session
    config = tmp_path / "kubeconfig"
    config.write_text(admin_kubeconfig(session.settings))

    async def run(*arguments: str) -> str:
        command = [str(KUBECTL), "--kubeconfig", str(config), "--cache-dir", str(tmp_path / "cache"), *arguments]
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe)
        out, err = await process.communicate()
        return (out if process.returncode == 0 else err).decode()

    return run


async def test_kubectl_prints_the_nodes(cluster: Lab, kubectl: Kubectl) -> None:
    assert await kubectl("get", "nodes", "--output", "name") == "node/cp1\nnode/cp2\nnode/w1\n"
    lines = (await kubectl("get", "nodes")).splitlines()
    assert lines[0].split() == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
    assert [line.split()[:3] for line in lines[1:]] == [
        *(["cp1", "Ready", "control-plane"], ["cp2", "Ready", "control-plane"]),
        ["w1", "Ready", "<none>"],
    ]
    assert f"Server Version: v{cluster.kubernetes}" in await kubectl("version")
    assert await kubectl("get", "pods") == 'error: the server doesn\'t have a resource type "pods"\n'


async def test_kubectl_works_with_the_workloads(cluster: Lab, kubectl: Kubectl, monkeypatch, tmp_path: Path) -> None:
    monkeypatch.setattr(cluster.simulation.storage, "layout", lambda: StorageLayout(frozenset(STORAGE_SYSTEMS)))
    listed = await kubectl("get", "pods,pdb", "-A", "--output", "name")
    assert len(listed.split()) == 6 and "poddisruptionbudget.policy/postgres-primary" in listed
    selectors = ("--selector", "app in (rook-ceph-osd)", "--field-selector", "spec.nodeName=w1")
    assert (await kubectl("get", "pods", "-A", *selectors, "--output", "name")).startswith("pod/rook-ceph-osd-0-")
    rejected = await get(cluster, "/api/v1/namespaces/database/pods/postgres-1/eviction", method="POST", body={})
    assert rejected.status == 429
    assert "postgres-primary needs 1 healthy pods and has 1" in rejected.json()["details"]["causes"][0]["message"]
    manifest = tmp_path / "agent.yaml"
    manifest.write_text("apiVersion: apps/v1\nkind: DaemonSet\nmetadata: {name: agent}\nspec: {template: {}}")
    assert "created" in await kubectl("create", "--validate=false", "--filename", str(manifest))
    assert await kubectl("get", "ds", "agent", "--output", "jsonpath={.status.updatedNumberScheduled}") == "3"
