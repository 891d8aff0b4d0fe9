"""Applications in a lab with the real Kubernetes, for ``Rehearsal.call``."""

import asyncio

from talos_stacks.clients.kubernetes.pods import is_ready
from tests.e2e.support.kubernetes_api import connect

_APPS = "/apis/apps/v1/namespaces/default"
_KINDS = {"agent": "daemonsets", "queue": "statefulsets", "shop": "deployments"}


async def deploy_applications(kubeconfig: str, node_selector: dict[str, str]) -> None:
    """Start a DaemonSet, a StatefulSet, and a Deployment whose two pods need different Nodes with these labels."""
    async with connect(kubeconfig) as client:
        for name, plural in _KINDS.items():
            selector = {"matchLabels": {"app": name}}
            pod = {"containers": [{"name": name, "image": f"registry.example.internal/{name}:1"}]}
            if name == "shop":
                apart = [{"topologyKey": "kubernetes.io/hostname", "labelSelector": selector}]
                affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}}
                pod |= {"nodeSelector": node_selector, "affinity": affinity}
            spec = {"selector": selector, "template": {"metadata": {"labels": {"app": name}}, "spec": pod}}
            replicas = {} if name == "agent" else {"replicas": 2}
            await client.post(f"{_APPS}/{plural}", {"metadata": {"name": name}, "spec": spec | replicas})
    async with asyncio.timeout(120):
        while await count_ready_pods(kubeconfig) != dict.fromkeys(_KINDS, 2):
            await asyncio.sleep(0.2)


async def count_ready_pods(kubeconfig: str) -> dict[str, int]:
    async with connect(kubeconfig) as client:
        pods = (await client.get("/api/v1/namespaces/default/pods"))["items"]
    return {name: sum(is_ready(pod) for pod in pods if pod["metadata"]["labels"]["app"] == name) for name in _KINDS}


async def scale_shop(kubeconfig: str, replicas: int) -> None:
    async with connect(kubeconfig) as client:
        await client.merge(f"{_APPS}/deployments/shop", {"spec": {"replicas": replicas}})
