"""Build the inputs that all node operations share from the topology."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from talos_stacks.lifecycle.node.spec import parse_task
from talos_stacks.topology import KubeadmNode, Node, Topology

ControlPlaneInputs = Sequence[Mapping[str, Any]]
"""The ``node`` name and ``address`` of each control plane. ``kubeadm`` or ``retire`` marks one that is leaving."""


def control_plane_inputs(nodes: Iterable[Node | KubeadmNode]) -> ControlPlaneInputs:
    """Return the ``controlPlanes`` property for these nodes."""
    return [{"node": node.name, "address": str(node.address), **_leaving_flag(node)} for node in nodes]


def task_inputs(topology: Topology, node: Node | KubeadmNode, control_planes: ControlPlaneInputs) -> dict[str, Any]:
    """Return the properties of a resource that reboots or removes the node."""
    rollout = topology.rollout
    return {
        "node": node.name,
        "address": str(node.address),
        "machineType": "controlplane" if node.is_controlplane else "worker",
        "controlPlanes": list(control_planes),
        "timeout": rollout.timeout,
        "drainTimeout": rollout.drain.timeout,
        "goOnUndrained": rollout.drain.on_timeout == "continue",
    }


def task_fields(topology: Topology, node: Node, control_planes: Iterable[Node | KubeadmNode]) -> dict[str, Any]:
    """Return the fields of a ``Task``, for an operation that runs outside the provider."""
    return parse_task(task_inputs(topology, node, control_plane_inputs(control_planes)))


def outage_fields(topology: Topology, node: Node, control_planes: Iterable[Node | KubeadmNode]) -> dict[str, Any]:
    """Return the fields of an ``Outage``, for an operation that runs outside the provider."""
    return {
        **task_fields(topology, node, control_planes),
        "accept_quorum_loss": topology.rollout.accept_quorum_loss,
        "power_cycle": topology.rollout.reboot_mode == "powercycle",
    }


def _leaving_flag(node: Node | KubeadmNode) -> dict[str, bool]:
    if isinstance(node, KubeadmNode):
        return {"kubeadm": True}
    return {"retire": True} if node.retire else {}
