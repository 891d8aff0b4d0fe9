"""Declare a cluster inside your own component, which offers only the outputs that its users need.

A resource that uses the kubeconfig waits until the cluster is healthy. So does a Kubernetes provider::

    pulumi_kubernetes.Provider("main", kubeconfig=platform.kubeconfig, cluster_identifier="main")

Without the constant ``cluster_identifier``, the cluster could not get a new endpoint or CA.
"""

import pulumi

from talos_stacks import Cluster, ClusterArgs


class Platform(pulumi.ComponentResource):
    """A cluster, with the addresses of its workers for a load balancer or for DNS records."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("example:index:Platform", name, None, opts)
        cluster = Cluster(name, ClusterArgs.from_config(), pulumi.ResourceOptions(parent=self))
        self.endpoint = cluster.endpoint
        self.kubeconfig = cluster.kubeconfig
        self.workers = cluster.nodes.apply(
            lambda nodes: [node["address"] for node in nodes if node["role"] == "worker"]
        )
        self.register_outputs({"endpoint": self.endpoint, "workers": self.workers})


platform = Platform("main")
pulumi.export("endpoint", platform.endpoint)
pulumi.export("workers", platform.workers)
