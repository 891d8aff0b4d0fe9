"""A node, and the settings that all operations on one node share."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from types import NoneType
from typing import Any, ClassVar

from talos_stacks.lifecycle.inputs import NOT_STORED, ResourceInputs, WireFormat, wire, wire_seconds
from talos_stacks.lifecycle.workload.spec import HealthChecks
lazy from talos_stacks.clients.talos.pool import Addressable as Node

HOLD = "hold"
"""The input with which a node has no diff, whatever a refresh has found."""
LOAD_BALANCER_DELAY = "loadBalancerDelay"
_DEFAULT_DELAY = 30.0  # seconds
MAINTENANCE = "maintenance"
"""The stage of a machine without a config: it was reset, or another machine has taken its address."""


@dataclass(frozen=True)
class NodeRef:
    """A node's name in the stack file and its address. ``retire`` means that it is being removed from the cluster."""

    name: str
    address: str
    retire: bool = field(default=False, compare=False)

    @staticmethod
    def of(node: Node) -> NodeRef:
        """Convert a node of a topology, or a kubeadm machine."""
        if isinstance(node, NodeRef):
            return node
        kind = NodeRef if getattr(node, "has_talos", True) else KubeadmMachine
        return kind(node.name, str(node.address), getattr(node, "retire", False))


@dataclass(frozen=True)
class KubeadmMachine(NodeRef):
    """A control plane of the kubeadm cluster that is being migrated."""

    has_talos: ClassVar[bool] = False


def with_moved[N: Node](nodes: Iterable[N], moved: N) -> tuple[N, ...]:
    return tuple(moved if node.name == moved.name else node for node in nodes)


def read_machine(values: Mapping[str, Any]) -> NodeRef:
    """Return the node that the properties ``node`` and ``address`` name."""
    return NodeRef(values["node"], values["address"])


def write_machine(machine: NodeRef) -> dict[str, Any]:
    return {"node": machine.name, "address": machine.address}


def _read_control_planes(entries: Iterable[Mapping[str, Any]]) -> tuple[NodeRef, ...]:
    machines = []
    for entry in entries:
        kind = KubeadmMachine if entry.get("kubeadm") else NodeRef
        machines.append(kind(entry["node"], entry["address"], bool(entry.get("retire"))))
    return tuple(machines)


def _write_control_planes(machines: Iterable[NodeRef]) -> list[dict[str, Any]]:
    return [write_machine(machine) | _leaving_flag(machine) for machine in machines]


def _leaving_flag(machine: NodeRef) -> dict[str, bool]:
    if isinstance(machine, KubeadmMachine):
        return {"kubeadm": True}
    return {"retire": True} if machine.retire else {}


def _write_delay(seconds: float) -> dict[str, float]:
    """The default is omitted, so that the states of earlier releases have no diff."""
    return {} if seconds == _DEFAULT_DELAY else {LOAD_BALANCER_DELAY: seconds}


_DELAY = WireFormat(
    {LOAD_BALANCER_DELAY: (int, float, NoneType)}, lambda values: float(values[LOAD_BALANCER_DELAY]), _write_delay
)
CONTROL_PLANES = wire("controlPlanes", list, decode=_read_control_planes, encode=_write_control_planes)


@dataclass(frozen=True)
class NodeInputs(ResourceInputs):
    """A node and its machine type."""

    machine: NodeRef = field(metadata={"wire": WireFormat({"node": str, "address": str}, read_machine, write_machine)})
    is_control_plane: bool = field(
        metadata=wire(
            "machineType",
            str,
            decode=lambda machine_type: machine_type == "controlplane",
            encode=lambda is_control_plane: "controlplane" if is_control_plane else "worker",
        )
    )
    is_held: bool = field(default=False, kw_only=True, metadata=wire(HOLD, bool, optional=True))


@dataclass(frozen=True)
class NodeTask(NodeInputs):
    """The settings of an operation that takes a node down or removes it. Times are in seconds.

    Attributes:
        control_planes: All control planes, including the kubeadm ones during a migration.
        drain_timeout: With 0, the Node is cordoned but not drained.
        go_on_undrained: Continue if pods remain after the drain timeout.
        load_balancer_delay: With 0, the Node stays in the cloud's load balancers.
        health_checks: Not a property, but provider configuration: a removal needs the current ones, not the stored.
    """

    control_planes: tuple[NodeRef, ...] = field(metadata=CONTROL_PLANES)
    timeout: float = field(metadata=wire_seconds("timeout"))
    drain_timeout: float = field(metadata=wire_seconds("drainTimeout"))
    go_on_undrained: bool = field(metadata=wire("goOnUndrained", bool))
    load_balancer_delay: float = field(default=_DEFAULT_DELAY, kw_only=True, metadata={"wire": _DELAY})
    health_checks: HealthChecks = field(default=HealthChecks(), kw_only=True, metadata=NOT_STORED)


@dataclass(frozen=True)
class Outage(NodeTask):
    """The settings of an operation after which the node comes back.

    ``accept_quorum_loss`` allows etcd to stop while one of two control planes is down. ``power_cycle`` reboots
    through the firmware rather than with kexec.
    """

    accept_quorum_loss: bool = field(metadata=wire("acceptQuorumLoss", bool))
    power_cycle: bool = field(default=False, kw_only=True, metadata=wire("powerCycle", bool, optional=True))


@dataclass(frozen=True)
class PriorState:
    """A node before its outage. Afterwards, it only has to be as healthy as it was."""

    was_ready: bool = False
    """Talos reported the machine as ready."""
    was_serving: bool = False
    """Its Node was ready, so it was drained, and the workload has to recover."""
