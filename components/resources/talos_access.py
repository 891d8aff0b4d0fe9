"""The resource that gives Kubernetes groups credentials for the Talos API."""

import pulumi

from talos_stacks.core import tokens
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import ControlPlanes
from talos_stacks.lifecycle.talos_access.spec import TalosAccess as TalosAccessInputs
from talos_stacks.topology import Topology
from talos_stacks.topology.port_forwards import talosctl_endpoints


class TalosAccess(pulumi.CustomResource):
    """The Kubernetes objects of the stack key ``talosAccess``. Deleting the resource deletes them."""

    def __init__(
        self, topology: Topology, control_planes: ControlPlanes, has_leaving: bool, opts: pulumi.ResourceOptions
    ) -> None:
        """``has_leaving`` is true if a control plane retires at the end of this update."""
        inputs = TalosAccessInputs(
            control_planes=tuple(map(NodeRef.of, control_planes)),
            cluster=topology.name,
            endpoints=talosctl_endpoints(topology, permanent=True),
            nodes=[str(address) for address in topology.talosconfig_nodes],
            groups={role: list(groups) for role, groups in topology.talos_access_groups.items()},
            # One control plane issues all Secrets, and it may be one that keeps its old config during this update.
            waits=topology.rollout.apply_mode != "staged" and not has_leaving,
            timeout=topology.rollout.timeout,
        )
        super().__init__(tokens.TALOS_ACCESS, "talos-access", inputs.properties(), opts)
