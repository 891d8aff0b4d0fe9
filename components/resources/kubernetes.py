"""The Kubernetes of a cluster: a resource of this project's own provider."""

from collections.abc import Mapping

import pulumi

from talos_stacks.topology import Topology

from ..nodes.base import ProvisionedNode
from ..state.deployed import kubernetes_images
from .node import PACKAGE


class Kubernetes(pulumi.CustomResource):
    """What the machines run of Kubernetes. Other images are brought to the whole cluster, component by component.

    The configurations that are applied afterwards find them as they are, and move none.
    """

    def __init__(
        self,
        topology: Topology,
        machines: Mapping[str, ProvisionedNode],
        configurations: Mapping[str, pulumi.Output[str]],
        living: bool,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Take what is wanted from the configurations, by node name; ``living``: the cluster was there before."""
        nodes = [
            {
                "node": node.name,
                "address": machines[node.name].address,
                "machineType": node.machine_type,
                # The configuration is a secret as a whole; the names of images are none.
                "images": pulumi.Output.unsecret(configurations[node.name].apply(kubernetes_images)),
            }
            for node in topology.nodes
        ]
        properties = {
            "version": str(topology.versions.kubernetes),
            "nodes": nodes,
            "timeout": topology.rollout.timeout,
            "living": living,
        }
        super().__init__(f"{PACKAGE}:index:Kubernetes", "kubernetes", properties, opts)
