"""Build the settings that all node operations share from the topology."""

from collections.abc import Collection, Iterable
from typing import Any

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.spec import DEFAULT_TIMEOUT, PRESET_NAMES, Check, HealthChecks, WorkloadCheck
from talos_stacks.topology import KubeadmNode, Node, Topology

ControlPlanes = Iterable[Node | KubeadmNode | NodeRef]


def possible_members(topology: Topology, deployed: Collection[str] | None) -> tuple[Node | KubeadmNode, ...]:
    """Return the nodes that may be etcd members. ``deployed`` names the nodes in the state, if that is known."""
    retiring = (node for node in topology.retiring if deployed is None or node.name in deployed)
    return (*topology.members, *(node for node in retiring if node.is_controlplane))


def task_fields(topology: Topology, node: Node | KubeadmNode, control_planes: ControlPlanes) -> dict[str, Any]:
    """Return the fields of a ``NodeTask``."""
    rollout = topology.rollout
    return {
        "machine": NodeRef(node.name, str(node.address)),
        "is_control_plane": node.is_controlplane,
        "control_planes": tuple(map(NodeRef.of, control_planes)),
        "timeout": float(rollout.timeout),
        "drain_timeout": float(rollout.drain.timeout),
        "go_on_undrained": rollout.drain.on_timeout == "continue",
        "load_balancer_delay": float(rollout.drain.load_balancer_delay),
        "health_checks": health_checks_of(topology),
    }


def health_checks_of(topology: Topology) -> HealthChecks:
    """Return the stack's health checks of the workload."""
    checks = tuple(
        Check(
            preset=check.preset or "",
            api_version=check.api_version or "",
            kind=check.kind or "",
            namespace=check.namespace or "",
            name=check.name or "",
            labels=check.label_selector,
            expr=check.expr or "",
            heartbeat=check.heartbeat or "",
            hold_for=check.hold_seconds,
        )
        for check in topology.rollout.health_checks
        if check.enabled
    )
    disabled = {check.preset for check in topology.rollout.health_checks if not check.enabled}
    detected = tuple(name for name in PRESET_NAMES if name not in disabled)
    settings = topology.rollout.workload_check
    workloads = WorkloadCheck(settings.enabled, settings.exclude_namespaces, settings.timeout or 0.0)
    timeout = topology.rollout.health_check_timeout
    if not checks:  # The defaults stay out of the provider's configuration, so that a deployed one has no diff.
        custom = 0.0 if timeout == DEFAULT_TIMEOUT else timeout
        return HealthChecks(timeout=custom, workloads=workloads, detected=detected)
    return HealthChecks(checks, timeout, topology.allow_scheduling_on_control_planes, workloads, detected)


def outage_fields(topology: Topology, node: Node, control_planes: ControlPlanes) -> dict[str, Any]:
    """Return the fields of an ``Outage``."""
    return {
        **task_fields(topology, node, control_planes),
        "accept_quorum_loss": topology.rollout.accept_quorum_loss,
        "power_cycle": topology.rollout.reboot_mode == "powercycle",
    }
