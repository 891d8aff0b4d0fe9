"""The workloads: a web service with a client, a pod that an operator protects, and a lasting pod on each node."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

import httpx

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.client import unless_not_found
from tests.e2e.support.probing import INTERVAL, repeat
from tests.real.cluster import Cluster
from tests.real.expectations import eventually, expect, expect_equal
from tests.real.run import Run
from tests.real.settings import CONTROL_PLANES, WORKER

IMAGE = "registry.k8s.io/e2e-test-images/busybox:1.36.1-1"
NODE_PORT = 30080
_PORT = 8080
_REQUEST_TIMEOUT = 2.0
_TOLERATED_SHARE = 0.01
_WEB, _STORE = "life-cycle-web", "life-cycle-store"
_HOSTNAME = "kubernetes.io/hostname"
_TOLERATIONS = [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]
_COLLECTIONS = {
    "Deployment": "/apis/apps/v1/namespaces/default/deployments",
    "PodDisruptionBudget": "/apis/policy/v1/namespaces/default/poddisruptionbudgets",
    "Service": "/api/v1/namespaces/default/services",
}
Object = dict[str, Any]


@dataclass
class Requests:
    """The counts of a client that, like a load balancer, retries a request once through another node."""

    sent: int = 0
    retried: int = 0
    failed: int = 0

    def __str__(self) -> str:
        if not self.sent:
            return "no requests to a Service"
        return f"{self.failed} of {self.sent} requests to the Service failed, {self.retried} needed a retry"

    async def send(self, client: httpx.AsyncClient, urls: Sequence[httpx.URL]) -> None:
        first, second = urls[self.sent % len(urls)], urls[(self.sent + 1) % len(urls)]
        self.sent += 1
        if await _is_served(client, first):
            return
        self.retried += 1
        if not await _is_served(client, second):
            self.failed += 1

    def expect_no_outage(self) -> None:
        expect(self.failed <= self.sent * _TOLERATED_SHARE, f"{self}; at most {_TOLERATED_SHARE:.0%} may fail")


async def _is_served(client: httpx.AsyncClient, url: httpx.URL) -> bool:
    try:
        return (await client.get(url, headers={"connection": "close"})).is_success
    except httpx.HTTPError:
        return False


async def _expect_served(client: httpx.AsyncClient, urls: Sequence[httpx.URL]) -> None:
    for url in urls:
        expect(await _is_served(client, url), f"{url} does not answer; open it, or set REAL_WORKLOAD=pods")


def _service_urls(cluster: Cluster, nodes: Sequence[str]) -> list[httpx.URL]:
    return [httpx.URL(scheme="http", host=cluster.addresses[node], port=NODE_PORT) for node in nodes]


async def keep_pods_running(run: Run, nodes: Sequence[str]) -> str:
    """Give each node a web server unless it has one, wait until all are ready, and describe them. They stay.

    The Service leads to the last node's pod, so a request through another node crosses the pod network.
    """
    cluster = run.cluster
    if run.settings.workload == "none":
        return "no pods"
    for node in nodes:
        placement = {"nodeSelector": {_HOSTNAME: node}, "tolerations": _TOLERATIONS}
        await _apply(cluster, _deployment(_app_on(node), 1, placement))

    async def check() -> None:
        for node in nodes:
            ready = [_is_ready(pod) for pod in await _pods(cluster, _app_on(node))]
            expect(ready == [True], f"{node} does not have one ready pod with the image {IMAGE}")

    await eventually(check, cluster.timeout)
    if run.settings.workload == "pods":
        return "each node runs its pod"
    await _apply(cluster, _service(_app_on(nodes[-1])))
    async with httpx.AsyncClient(timeout=_REQUEST_TIMEOUT, trust_env=False) as client:
        await eventually(lambda: _expect_served(client, _service_urls(cluster, nodes)), cluster.timeout)
    return "each node runs its pod and serves the Service"


@asynccontextmanager
async def unchanged_pod(run: Run, node: str) -> AsyncIterator[None]:
    """Fail if the pod that ``keep_pods_running`` gave a node is replaced or restarted during the block."""
    if run.settings.workload == "none":
        yield
        return

    async def read_restarts() -> dict[str, int]:
        pods = await _pods(run.cluster, _app_on(node))
        return {pod["metadata"]["name"]: _count_restarts(pod) for pod in pods}

    before = await read_restarts()
    yield
    expect_equal(await read_restarts(), before, f"pods on {node}, with their restarts")


def _app_on(node: str) -> str:
    return f"life-cycle-{node}"


def _is_ready(pod: Object) -> bool:
    return any(item["type"] == "Ready" and item["status"] == "True" for item in pod["status"].get("conditions", ()))


def _count_restarts(pod: Object) -> int:
    return sum(container["restartCount"] for container in pod["status"].get("containerStatuses", ()))


@asynccontextmanager
async def web_service(run: Run) -> AsyncIterator[Requests]:
    """Run two web servers on different nodes, and request a page through the control planes during the block."""
    cluster, requests, stop = run.cluster, Requests(), asyncio.Event()
    if run.settings.workload != "service":
        yield requests
        return
    apart = {"topologyKey": _HOSTNAME, "labelSelector": _selector(_WEB)}
    placement = {
        "tolerations": _TOLERATIONS,
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}},
    }
    urls = _service_urls(cluster, CONTROL_PLANES)
    async with (
        _applied(cluster, _service(_WEB)),
        _protected_pods(cluster, _WEB, 2, placement),
        httpx.AsyncClient(timeout=_REQUEST_TIMEOUT, trust_env=False) as client,
    ):
        await eventually(lambda: _expect_served(client, urls), cluster.timeout)
        sending = asyncio.create_task(repeat(lambda: requests.send(client, urls), INTERVAL, stop.is_set))
        try:
            yield requests
        finally:
            stop.set()
            await sending
            run.project.append_to_log(f"{requests}\n")


@asynccontextmanager
async def budget_until_cordon(run: Run) -> AsyncIterator[None]:
    """Forbid the eviction of a pod until the worker is cordoned, as Longhorn does. The block must drain the worker."""
    cluster = run.cluster
    if run.settings.workload == "none":
        yield
        return
    async with _protected_pods(cluster, _STORE, 1, {"nodeSelector": {_HOSTNAME: WORKER}}):
        protected = await _pod_uids(cluster, _STORE)
        operator = asyncio.create_task(_release_after_cordon(cluster))
        try:
            yield
            expect(operator.done(), f"{WORKER} was not cordoned")
        finally:
            operator.cancel()
        expect_equal(operator.result(), protected, "protected pods when their budget was released")
        expect(not protected & await _pod_uids(cluster, _STORE), f"the pod on {WORKER} was not evicted")


async def _release_after_cordon(cluster: Cluster) -> set[str]:
    """Delete the budget once the worker is cordoned, and return the pods that it protected until then."""
    while True:
        with suppress(KubernetesError):  # The endpoint moves while the control planes reboot.
            if (await cluster.nodes())[WORKER].unschedulable:
                protected = await _pod_uids(cluster, _STORE)
                await _delete(cluster, _budget(_STORE))
                return protected
        await asyncio.sleep(1)


async def _pod_uids(cluster: Cluster, name: str) -> set[str]:
    return {pod["metadata"]["uid"] for pod in await _pods(cluster, name)}


async def _pods(cluster: Cluster, name: str) -> list[Object]:
    """Return a Deployment's pods, without those that are being deleted or that a node's shutdown has ended."""
    async with cluster.kubernetes() as client:
        pods = (await client.get("/api/v1/namespaces/default/pods", labelSelector=f"app={name}"))["items"]
    remaining = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
    return [pod for pod in remaining if pod["status"].get("phase") not in ("Succeeded", "Failed")]


@asynccontextmanager
async def _protected_pods(cluster: Cluster, name: str, replicas: int, placement: Object) -> AsyncIterator[None]:
    """Run web servers with a budget that keeps one of them. The block starts when the budget counts them all."""

    async def check() -> None:
        async with cluster.kubernetes() as client:
            status = (await client.get(_path(_budget(name)))).get("status", {})
        expect_equal(status.get("currentHealthy"), replicas, f"healthy pods of {name}, with the image {IMAGE}")

    async with _applied(cluster, _deployment(name, replicas, placement)), _applied(cluster, _budget(name)):
        await eventually(check, cluster.timeout)
        yield


@asynccontextmanager
async def _applied(cluster: Cluster, item: Object) -> AsyncIterator[None]:
    """Keep an object during the block. After a failure it stays, like the rest of the cluster."""
    await _apply(cluster, item)
    yield
    await eventually(lambda: _delete(cluster, item), cluster.timeout)


async def _apply(cluster: Cluster, item: Object) -> None:
    async with cluster.kubernetes() as client:
        await client.apply(_path(item), item, "test-real")


async def _delete(cluster: Cluster, item: Object) -> None:
    async with cluster.kubernetes() as client:
        with unless_not_found():
            await client.delete(_path(item))


def _deployment(name: str, replicas: int, placement: Object) -> Object:
    container = {
        "name": "web",
        "image": IMAGE,
        "command": ["sh", "-c", f"echo ok >/tmp/index.html && exec httpd -f -p {_PORT} -h /tmp"],
        "readinessProbe": {"httpGet": {"port": _PORT}, "periodSeconds": 2},
    }
    # As process 1, httpd ignores SIGTERM. It therefore serves until kube-proxy has dropped its endpoint.
    pod = {"containers": [container], "terminationGracePeriodSeconds": 10, **placement}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"replicas": replicas, "selector": _selector(name), "template": template}
    return _object("apps/v1", "Deployment", name, spec)


def _service(app: str) -> Object:
    spec = {"type": "NodePort", "selector": {"app": app}, "ports": [{"port": _PORT, "nodePort": NODE_PORT}]}
    return _object("v1", "Service", _WEB, spec)


def _budget(name: str) -> Object:
    return _object("policy/v1", "PodDisruptionBudget", name, {"minAvailable": 1, "selector": _selector(name)})


def _selector(name: str) -> Object:
    return {"matchLabels": {"app": name}}


def _object(version: str, kind: str, name: str, spec: Mapping[str, Any]) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def _path(item: Object) -> str:
    return f"{_COLLECTIONS[item['kind']]}/{item['metadata']['name']}"
