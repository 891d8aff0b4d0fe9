"""A node, and the settings that all operations on one node share."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from talos_stacks.lifecycle.provider.inputs import PropertyTypes

if TYPE_CHECKING:
    from talos_stacks.clients.talos.pool import Addressable as Node  # slow to import, and a preview does not need it

MAINTENANCE = "maintenance"
"""The stage of a machine without a config: it was reset, or another machine has taken its address."""


@dataclass(frozen=True)
class Machine:
    """A node's name in the stack file and its address. ``retire`` means that it is being removed from the cluster."""

    name: str
    address: str
    retire: bool = field(default=False, compare=False)

    @staticmethod
    def of(node: "Node") -> "Machine":
        """Convert a node of a topology, or a kubeadm machine."""
        kind = Machine if getattr(node, "has_talos", True) else KubeadmMachine
        return kind(node.name, str(node.address), getattr(node, "retire", False))


@dataclass(frozen=True)
class KubeadmMachine(Machine):
    """A control plane of the kubeadm cluster that is being migrated."""

    has_talos: ClassVar[bool] = False


def control_planes(entries: Iterable[Mapping[str, Any]]) -> tuple[Machine, ...]:
    """Convert the ``controlPlanes`` input, in which ``kubeadm`` marks the machines without Talos."""
    return tuple(
        (KubeadmMachine if entry.get("kubeadm") else Machine)(
            entry["node"], entry["address"], bool(entry.get("retire"))
        )
        for entry in entries
    )


@dataclass(frozen=True)
class Task:
    """The settings of an operation that takes a node down or removes it. Times are in seconds.

    Attributes:
        control_planes: All control planes, including the kubeadm ones during a migration.
        drain_timeout: With 0, the Node is cordoned but not drained.
        go_on_undrained: Continue if pods remain after the drain timeout.
    """

    machine: Machine
    is_control_plane: bool
    control_planes: tuple[Machine, ...]
    timeout: float
    drain_timeout: float
    go_on_undrained: bool


@dataclass(frozen=True)
class Outage(Task):
    """The settings of an operation after which the node comes back.

    ``accept_quorum_loss`` allows etcd to stop while one of two control planes is down. ``power_cycle`` reboots
    through the firmware rather than with kexec.
    """

    accept_quorum_loss: bool
    power_cycle: bool = field(default=False, kw_only=True)


TASK_INPUTS: PropertyTypes = {
    "node": str,
    "address": str,
    "machineType": str,
    "controlPlanes": list,
    "timeout": (int, float),
    "drainTimeout": (int, float),
    "goOnUndrained": bool,
}
"""The input types of a resource that describes a Task."""


def parse_task(inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a Task from validated inputs."""
    return {
        "machine": Machine(inputs["node"], inputs["address"]),
        "is_control_plane": inputs["machineType"] == "controlplane",
        "control_planes": control_planes(inputs["controlPlanes"]),
        "timeout": float(inputs["timeout"]),
        "drain_timeout": float(inputs["drainTimeout"]),
        "go_on_undrained": bool(inputs["goOnUndrained"]),
    }
