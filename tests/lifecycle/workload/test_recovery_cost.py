"""The cost of the workload check for one node does not grow with the cluster. Run with -s to see the figures."""

import tracemalloc

import pytest

from tests.lifecycle.workload.workloads import REBOOT, new_gate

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
    await gate.find_repair_order()  # once for the whole update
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
    assert len(memory.calls) <= 245
    assert cluster.served_pods == 2 * 100 + 2 * 55 * _SMALL
    assert peak < 10e6


class ManyNodes:
    """Every Node has 250 pods: five of DaemonSets, and 49 each of five Deployments that it shares with four others."""

    def __init__(self, memory, workers):
        self._names = [worker.name for worker in memory.populate(1, workers).workers]
        memory.handlers["GET /api/v1/pods"] = memory.handlers["GET /api/v1/namespaces/default/pods"] = self._list
        status = {"replicas": 245, "readyReplicas": 245}
        for resource, app, count in (("daemonsets", "agent", 5), ("deployments", "shop", workers)):
            for name in (f"{app}{number}" for number in range(count)):
                spec = {"replicas": 245, "selector": {"matchLabels": {"app": name}}}
                metadata = {"name": f"{name}-hash" if app == "agent" else name, "namespace": "default"}
                memory.kubernetes.add(resource, {"metadata": metadata, "spec": spec, "status": status})

    def _list(self, _, request):
        query = request.url.params
        if app := query.get("labelSelector", "").removeprefix("app="):
            pods = [_pod(app, node, node, "DaemonSet") for node in self._names]
        else:
            node = query["fieldSelector"].removeprefix("spec.nodeName=")
            first = self._names.index(node) // 5 * 5
            pods = [_pod(f"agent{number}", node, node, "DaemonSet") for number in range(5)]
            pods += [_pod(f"shop{first + number % 5}", node, f"{node}-{number}") for number in range(245)]
        for pod in pods:
            del pod["metadata"]["annotations"]
        return {"items": pods}


@pytest.mark.parametrize("workers", [15, pytest.param(200, marks=pytest.mark.search)])
async def test_last_node_costs_the_same_as_the_second(empty_memory, workers):
    memory = empty_memory
    memory.max_calls = 20_000
    ManyNodes(memory, workers)
    gate, requests = new_gate(memory), []
    for worker in memory.workers:
        memory.calls.clear()
        assert not await gate.must_wait(worker, REBOOT)
        await gate.record(worker, REBOOT)
        await gate.wait(worker)
        requests.append(len(memory.calls))
    memory.calls.clear()
    await gate.finish(gate.changed)
    print(f"{workers} nodes: {requests[0]}, {requests[1]} to {requests[-1]}, and {len(memory.calls)} at the end")  # noqa: T201
    assert set(requests[1:]) == {requests[1]}
    assert len(memory.calls) < requests[1]
