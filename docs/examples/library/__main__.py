"""Declare a cluster inside your own component, and add a resource that uses its kubeconfig.

The resource sets the worker role label, which a kubelet may not set on its own Node. It is a dynamic resource so that
the example needs no other plugin. A Kubernetes provider waits for the cluster in the same way::

    pulumi_kubernetes.Provider("main", kubeconfig=cluster.kubeconfig, cluster_identifier="main")

Without the constant ``cluster_identifier``, the cluster could not get a new endpoint or CA.
"""

import asyncio
from typing import Any

import pulumi
from pulumi import dynamic

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.clients.kubernetes import Client, unless_not_found
from talos_stacks.clients.talos.kubernetes import Identity

WORKER_LABEL = "node-role.kubernetes.io/worker"


async def set_label(props: dict[str, Any], value: str | None) -> None:
    """Set the label on the Nodes, or remove it if ``value`` is None."""
    async with Client(props["endpoint"], Identity.of(props["kubeconfig"]).context()) as client:
        for node in props["nodes"]:
            await client.merge(f"/api/v1/nodes/{node}", {"metadata": {"labels": {WORKER_LABEL: value}}})


class WorkerLabelProvider(dynamic.ResourceProvider):
    """Creates, updates and deletes a ``WorkerLabel``."""

    def create(self, props: dict[str, Any]) -> dynamic.CreateResult:
        """Label the Nodes."""
        asyncio.run(set_label(props, ""))
        return dynamic.CreateResult(WORKER_LABEL, props)

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> dynamic.UpdateResult:
        """Label the Nodes, including new ones."""
        asyncio.run(set_label(_news, ""))
        return dynamic.UpdateResult(_news)

    def delete(self, _id: str, _props: dict[str, Any]) -> None:
        """Remove the label from the Nodes that still exist."""
        for node in _props["nodes"]:
            with unless_not_found():
                asyncio.run(set_label({**_props, "nodes": [node]}, None))


class WorkerLabel(dynamic.Resource):
    """The worker role label on all workers of a cluster."""

    def __init__(self, name: str, cluster: Cluster, opts: pulumi.ResourceOptions | None = None) -> None:
        workers = cluster.nodes.apply(lambda nodes: [node["name"] for node in nodes if node["role"] == "worker"])
        props = {"kubeconfig": cluster.kubeconfig, "endpoint": cluster.endpoint, "nodes": workers}
        secret = pulumi.ResourceOptions(additional_secret_outputs=["kubeconfig"])
        super().__init__(WorkerLabelProvider(), name, props, pulumi.ResourceOptions.merge(opts, secret))


class Platform(pulumi.ComponentResource):
    """A cluster and the resources that run on it."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("example:index:Platform", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        self.cluster = Cluster(name, ClusterArgs.from_config(), child)
        WorkerLabel(name, self.cluster, child)
        self.register_outputs({})


platform = Platform("main")
pulumi.export("endpoint", platform.cluster.endpoint)
