"""Kubernetes API calls for ``Rehearsal.call``. Each takes the text of a kubeconfig."""

import asyncio
import base64
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from itertools import chain
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes, ownership
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.lifecycle.workload import store

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
_CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
_CONNECT_TIMEOUT = 30.0
"""Seconds. A VIP needs time to move when its holder goes down."""
_POLL_INTERVAL = 0.2


def server_url(kubeconfig: str) -> str:
    return next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))


@asynccontextmanager
async def connect(kubeconfig: str) -> AsyncIterator[Client]:
    """Yield a client as soon as the API server is ready."""
    async with Client(server_url(kubeconfig), Identity.of(kubeconfig).context()) as client:
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            while not await _is_ready(client):
                await asyncio.sleep(_POLL_INTERVAL)
        yield client


async def _is_ready(client: Client) -> bool:
    with suppress(KubernetesError):
        return await client.ready()
    return False


async def _all_nodes(kubeconfig: str) -> list[nodes.Node]:
    async with connect(kubeconfig) as client:
        return list(await nodes.nodes(client))


def leftovers_on(node: nodes.Node) -> list[str]:
    """Return what an unfinished operation leaves on a Node: the cordon and this project's annotations."""
    annotations = [key for key in node.annotations if key.startswith("talos-stacks.dev/")]
    return [*(["unschedulable"] if node.unschedulable else []), *annotations]


async def node_leftovers(kubeconfig: str) -> dict[str, list[str]]:
    """Return the name of every Node, with its ``leftovers_on``. A record of a node's workloads is a leftover too."""
    leftovers = {node.name: leftovers_on(node) for node in await _all_nodes(kubeconfig)}
    async with connect(kubeconfig) as client:
        for name in await store.read(client):
            leftovers.setdefault(name, []).append("workloads")
    return leftovers


async def node_addresses(kubeconfig: str) -> dict[str, list[str]]:
    """Return the IP addresses of every Node. Fails unless the Talos API accepts connections on all of them."""
    addresses = {node.name: sorted({*node.addresses} - {node.name}) for node in await _all_nodes(kubeconfig)}
    for address in chain(*addresses.values()):
        socket.create_connection((address, TALOS_API_PORT), timeout=5).close()
    return addresses


async def config_maps(kubeconfig: str) -> dict[str, dict[str, str]]:
    """Return the data of the ConfigMaps in the default namespace, except the one that Kubernetes creates."""
    async with connect(kubeconfig) as client:
        items = (await client.get(_CONFIG_MAPS))["items"]
    data = {item["metadata"]["name"]: item.get("data", {}) for item in items}
    data.pop("kube-root-ca.crt", None)
    return data


async def overwrite_config_map(kubeconfig: str, name: str, field_manager: str, data: dict[str, str]) -> None:
    """Take over keys of a ConfigMap as another field manager."""
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}
    async with connect(kubeconfig) as client:
        await client.apply(f"{_CONFIG_MAPS}/{name}", config_map, field_manager, force=True)


def budgeted_workload(name: str, **pod_spec: Any) -> dict[str, dict[str, Any]]:
    """Return a Deployment of two pods and a PodDisruptionBudget that keeps one, by the API paths that create them."""
    labels = {"app": name}
    selector = {"matchLabels": labels}
    containers = [{"name": name, "image": f"registry.example.internal/{name}:1"}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers, **pod_spec}}
    specs = {
        DEPLOYMENTS: {"replicas": 2, "selector": selector, "template": template},
        BUDGETS: {"minAvailable": 1, "selector": selector},
    }
    return {path: {"metadata": {"name": name}, "spec": spec} for path, spec in specs.items()}


async def wait_until_evictable(client: Client, name: str) -> None:
    """Wait until both pods of a ``budgeted_workload`` run and its budget has counted them."""
    async with asyncio.timeout(120):
        while (await client.get(f"{BUDGETS}/{name}")).get("status", {}).get("disruptionsAllowed") != 1:
            await asyncio.sleep(_POLL_INTERVAL)


async def secrets_in(kubeconfig: str, namespace: str) -> dict[str, dict[str, Any]]:
    """Return each Secret's UID and decoded data, and whether Talos's inventory lists it."""
    async with connect(kubeconfig) as client:
        items = (await client.get(f"/api/v1/namespaces/{namespace}/secrets"))["items"]
        listed = set(map(str, await ownership.read_inventory(client)))
    return {
        item["metadata"]["name"]: {
            "uid": item["metadata"]["uid"],
            "data": {key: base64.b64decode(value).decode() for key, value in item["data"].items()},
            "of_talos": f"Secret {namespace}/{item['metadata']['name']}" in listed,
        }
        for item in items
    }
