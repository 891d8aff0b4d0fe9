"""The resource that upgrades Kubernetes."""

from collections.abc import Mapping

import pulumi

from talos_stacks.topology import Topology

from ..nodes.base import ProvisionedNode
from ..providers import PACKAGE
from ..state.deployed import kubernetes_images


class Kubernetes(pulumi.CustomResource):
    """The Kubernetes images on all nodes. A change is rolled out to the whole cluster, one component at a time.

    The machine configs are applied afterwards, and so change no image.
    """

    def __init__(
        self,
        topology: Topology,
        machines: Mapping[str, ProvisionedNode],
        configs: Mapping[str, pulumi.Output[str]],
        is_bootstrapped: bool,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Read the desired images from each node's config. ``is_bootstrapped`` refers to the start of this update."""
        nodes = [
            {
                "node": node.name,
                "address": machines[node.name].address,
                "machineType": node.machine_type,
                # The config as a whole is a secret, but image names are not.
                "images": pulumi.Output.unsecret(configs[node.name].apply(kubernetes_images)),
            }
            for node in topology.nodes
        ]
        properties = {
            "version": str(topology.versions.kubernetes),
            "nodes": nodes,
            "timeout": topology.rollout.timeout,
            "living": is_bootstrapped,
        }
        super().__init__(f"{PACKAGE}:index:Kubernetes", "kubernetes", properties, opts)
