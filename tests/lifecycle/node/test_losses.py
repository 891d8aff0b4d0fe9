"""What draining and erasing a node destroys."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.lifecycle.node.losses import find_losses
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.longhorn import find_last_replicas, moves_replicas_on_cordon
from tests.clients.kubernetes.server import Api, node, pod

A = NodeRef("a", "192.0.2.1")
NODES = {"a": node("a", A.address, labels={"zone": "one"}), "b": node("b", "192.0.2.2")}
THEN = "2026-01-01T00:00:00Z"


def volume(name, source, key, *values):
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}]
    spec = {source: {}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    return {"metadata": {"name": name}, "spec": spec | {"claimRef": {"namespace": "shop", "name": name}}}


async def test_drain_loses_bare_pods_and_scratch_data_and_an_erasure_also_local_volumes():
    cache = pod("cache", "a") | {"spec": {"nodeName": "a", "volumes": [{"name": "tmp", "emptyDir": {}}]}}
    done = pod("done", "a", owner="") | {"status": {"phase": "Succeeded"}}
    volumes = [
        volume("path", "hostPath", "kubernetes.io/hostname", "a"),
        volume("lvm", "csi", "topology.topolvm.io/node", "a"),
        volume("elsewhere", "local", "kubernetes.io/hostname", "b"),
        volume("cloud", "csi", "zone", "one"),
    ]
    pods = [pod("bare", "a", owner=""), pod("other", "b", owner=""), pod("web", "a"), cache, done]
    drained = ["a: pods that no controller recreates: default/bare", "the emptyDir data of default/cache"]
    async with Api(nodes=NODES, pods=pods, others={"persistentvolumes": volumes}).client() as client:
        assert await find_losses(client, [A], ()) == drained
        (erased,) = set(await find_losses(client, [A], ["a"])) - set(drained)
    assert erased.startswith("a: local volumes") and erased.endswith(": lvm (shop/lvm), path (shop/path)")


def replica(on, **spec):
    return {"metadata": {}, "spec": {"volumeName": "v", "nodeID": on, "diskID": f"disk-{on}", "healthyAt": THEN} | spec}


def longhorn_node(name, *, is_ready=True, has_ready_disk=True):
    disk = {"diskUUID": f"disk-{name}", "conditions": [{"type": "Ready", "status": str(has_ready_disk)}]}
    status = {"conditions": [{"type": "Ready", "status": str(is_ready)}], "diskStatus": {"default": disk}}
    return {"metadata": {"name": name}, "status": status}


CASES = {
    "healthy copy": ([replica("a"), replica("b")], longhorn_node("b"), False),
    "only copy": ([replica("a")], longhorn_node("b"), True),
    "both copies here": ([replica("a"), replica("a")], longhorn_node("b"), True),
    "salvageable copy here": ([replica("a", failedAt=THEN)], longhorn_node("b"), True),
    "failed copy": ([replica("a"), replica("b", failedAt=THEN)], longhorn_node("b"), True),
    "rebuilding copy": ([replica("a"), replica("b", healthyAt="")], longhorn_node("b"), True),
    "copy on a replaced disk": ([replica("a"), replica("b", diskID="old")], longhorn_node("b"), True),
    "copy on an erased disk": ([replica("a"), replica("b")], longhorn_node("b", has_ready_disk=False), True),
    "copy on a dead node": ([replica("a"), replica("b")], longhorn_node("b", is_ready=False), True),
    "copy on a deleted Node": ([replica("a"), replica("c")], longhorn_node("c"), True),
    "copy that is being deleted": (
        [replica("a"), replica("b") | {"metadata": {"deletionTimestamp": THEN}}],
        longhorn_node("b"),
        True,
    ),
    "never written": ([replica("a", healthyAt="")], longhorn_node("b"), False),
    "already lost": ([replica("a", diskID="old")], longhorn_node("b"), False),
}


@pytest.mark.parametrize(("replicas", "other", "is_last"), CASES.values(), ids=CASES)
async def test_replica_is_the_last_unless_a_ready_disk_has_another(replicas, other, is_last):
    status = {"state": "detached", "kubernetesStatus": {"namespace": "shop", "pvcName": "db"}}
    objects = {
        "replicas": replicas,
        "nodes": [longhorn_node("a"), other],
        "volumes": [{"metadata": {"name": "v"}, "status": status}],
    }
    async with Api(nodes=NODES, others=objects).client() as client:
        assert await find_last_replicas(client, ["a"]) == ["v (shop/db)"] * is_last


@pytest.mark.parametrize(
    ("policy", "moves"),
    [("block-if-contains-last-replica", False), ("block-for-eviction-if-contains-last-replica", True)],
)
async def test_drain_policy_says_whether_replicas_move(policy, moves):
    settings = [{"metadata": {"name": "node-drain-policy"}, "value": policy}]
    async with Api(others={"settings": settings}).client() as client:
        assert await moves_replicas_on_cordon(client) is moves


async def test_copy_on_a_node_whose_failure_longhorn_has_not_noticed_does_not_count():
    failed = node("b", "192.0.2.2")
    failed["status"]["conditions"][0]["status"] = "Unknown"
    objects = {
        "replicas": [replica("a"), replica("b")],
        "nodes": [longhorn_node("a"), longhorn_node("b")],
        "volumes": [{"metadata": {"name": "v"}}],
    }
    async with Api(nodes=NODES | {"b": failed}, others=objects).client() as client:
        assert await find_last_replicas(client, ["a"]) == ["v"]


async def test_node_without_replicas_needs_only_one_request():
    client = Mock(spec=["get"], get=AsyncMock(side_effect=[{"items": [replica("b")]}]))
    assert await find_last_replicas(client, ["a"]) == []


@pytest.mark.parametrize(("failed_at", "is_last"), [("", False), (THEN, True)])
async def test_copy_that_the_erasure_keeps_counts_although_its_node_is_down(failed_at, is_last):
    kept = replica("a", diskPath="/var/mnt/data/longhorn", failedAt=failed_at)
    objects = {
        "replicas": [replica("a", diskPath="/var/lib/longhorn"), kept],
        "nodes": [longhorn_node("a", is_ready=False)],
        "volumes": [{"metadata": {"name": "v"}}],
    }
    async with Api(nodes=NODES, others=objects).client() as client:
        assert await find_last_replicas(client, ["a"], ["/var/mnt/data"]) == ["v"] * is_last
