"""The cost of the workload check for one node does not grow with the cluster. Run with -s to see the figures."""

import tracemalloc

import pytest

from tests.lifecycle.node.workloads import REBOOT, new_gate

pytestmark = pytest.mark.slow

_PADDING = "x" * 5000  # about the size of a real pod
_SMALL = 5  # replicas


class LargeCluster:
    """Makes up the objects for each request. Every Node has 100 pods, and all pods are in one namespace.

    Five are of DaemonSets, 40 are of one Deployment, and each of the other 55 is of another small Deployment.
    """

    def __init__(self, memory, pods):
        self.served_pods = 0
        self._replicas = {"large": pods * 40 // 100} | {f"small{number}": _SMALL for number in range(55)}
        self._size = pods
        memory.handlers["GET /api/v1/pods"] = memory.handlers["GET /api/v1/namespaces/default/pods"] = self._list
        for name, count in self._replicas.items():
            spec = {"replicas": count, "selector": {"matchLabels": {"app": name}}}
            status = {"replicas": count, "readyReplicas": count}
            metadata = {"name": name, "namespace": "default", "annotations": {"padding": _PADDING}}
            memory.kubernetes.add("deployments", {"metadata": metadata, "spec": spec, "status": status})

    def _list(self, _, request):
        query = request.url.params
        if query.get("fieldSelector") == "spec.nodeName=w1":
            pods = [_pod(f"agent{number}", "w1", 0, "DaemonSet") for number in range(5)]
            pods += [_pod("large", "w1", number) for number in range(1, 40)]
            pods += [_pod(name, "w1", 0) for name in self._replicas]
        elif name := query.get("labelSelector", "").removeprefix("app="):
            pods = [_pod(name, f"w{number + 1}", number) for number in range(self._replicas[name])]
        else:
            pods = [_pod("large", "w2", number) for number in range(self._size)]
        self.served_pods += len(pods)
        return {"items": pods}


def _pod(app, node, number, kind="ReplicaSet"):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": f"{app}-hash", "controller": True}
    metadata = {
        "name": f"{app}-hash-{number}",
        "namespace": "default",
        "labels": {"app": app, "pod-template-hash": "hash"},
        "annotations": {"padding": _PADDING},
        "ownerReferences": [owner],
    }
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return {"metadata": metadata, "spec": {"nodeName": node}, "status": status}


@pytest.mark.parametrize("pods", [5_000, 50_000])
async def test_one_node_costs_the_same_in_any_cluster(memory, pods):
    cluster = LargeCluster(memory, pods)
    gate = new_gate(memory)
    await gate.find_damaged()  # once for the whole update
    memory.calls.clear()
    tracemalloc.start()
    try:
        await gate.record(memory["w1"].ref, REBOOT)
        assert gate.is_required(memory["w1"].ref)
        await gate.wait(memory["w1"].ref)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    print(f"{pods} pods: {len(memory.calls)} requests, {cluster.served_pods} pods read, {peak / 1e6:.1f} MB")  # noqa: T201
    assert len(memory.calls) <= 240
    assert cluster.served_pods == 2 * 100 + 2 * 55 * _SMALL
    assert peak < 10e6
