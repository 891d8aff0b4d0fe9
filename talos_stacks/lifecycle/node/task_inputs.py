"""Build the settings that all node operations share from the topology."""

from collections.abc import Iterable
from typing import Any

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import KubeadmNode, Node, Topology

ControlPlanes = Iterable[Node | KubeadmNode | NodeRef]


def task_fields(topology: Topology, node: Node | KubeadmNode, control_planes: ControlPlanes) -> dict[str, Any]:
    """Return the fields of a ``Task``."""
    rollout = topology.rollout
    return {
        "machine": NodeRef(node.name, str(node.address)),
        "is_control_plane": node.is_controlplane,
        "control_planes": tuple(map(NodeRef.of, control_planes)),
        "timeout": float(rollout.timeout),
        "drain_timeout": float(rollout.drain.timeout),
        "go_on_undrained": rollout.drain.on_timeout == "continue",
    }


def outage_fields(topology: Topology, node: Node, control_planes: ControlPlanes) -> dict[str, Any]:
    """Return the fields of an ``Outage``."""
    return {
        **task_fields(topology, node, control_planes),
        "accept_quorum_loss": topology.rollout.accept_quorum_loss,
        "power_cycle": topology.rollout.reboot_mode == "powercycle",
    }
