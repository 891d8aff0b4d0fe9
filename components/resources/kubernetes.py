"""The resource that upgrades Kubernetes."""

from collections.abc import Mapping

import pulumi

from talos_stacks.deployed.state import kubernetes_images
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.provider.inputs import REPEAT
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.pulumi_state import tokens
from talos_stacks.topology import Topology

from ..nodes.base import ProvisionedNode
from ..providers import deferred
from .node import machine_input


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
        *,
        repeat: bool = False,
    ) -> None:
        """Read the desired images from each node's config. ``is_bootstrapped`` refers to the start of this update."""
        members = tuple(
            NodeImages(
                machine_input(machines[node.name]),
                node.is_controlplane,
                # The config as a whole is a secret, but image names are not.
                deferred(pulumi.Output.unsecret(configs[node.name].apply(kubernetes_images))),
                is_held=node.hold,
            )
            for node in topology.nodes
        )
        version, order = str(topology.versions.kubernetes), RolloutOrder.of(topology)
        inputs = KubernetesTarget(version, members, topology.rollout.timeout, is_bootstrapped, order)
        super().__init__(tokens.KUBERNETES, "kubernetes", {**inputs.properties(), REPEAT: repeat or None}, opts)
