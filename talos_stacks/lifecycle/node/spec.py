"""One machine, and what all that is done to one has in common."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from talos_stacks.lifecycle.provider.inputs import Kinds

if TYPE_CHECKING:
    from talos_stacks.clients.talos.pool import Machine as Node  # a preview goes without

MAINTENANCE = "maintenance"
"""A machine that waits for its first configuration: it was reset, or another one has its address."""


@dataclass(frozen=True)
class Machine:
    """A machine by its name in the stack file and its address; ``retire``: it is on its way out of the cluster."""

    name: str
    address: str
    retire: bool = field(default=False, compare=False)

    @staticmethod
    def of(node: "Node") -> "Machine":
        """Take a node of a topology, or one of the machines that kubeadm set up."""
        kind = Machine if getattr(node, "has_talos", True) else KubeadmMachine
        return kind(node.name, str(node.address), getattr(node, "retire", False))


@dataclass(frozen=True)
class KubeadmMachine(Machine):
    """A control plane of the kubeadm cluster that is being taken over."""

    has_talos: ClassVar[bool] = False


def control_planes(given: Iterable[Mapping[str, Any]]) -> tuple[Machine, ...]:
    """Take the list of a resource's inputs, in which ``kubeadm`` marks those that have no Talos."""
    return tuple(
        (KubeadmMachine if each.get("kubeadm") else Machine)(each["node"], each["address"], bool(each.get("retire")))
        for each in given
    )


@dataclass(frozen=True)
class Task:
    """What is done to a machine that goes down or leaves. Times are in seconds.

    ``control_planes`` are those of the cluster, of both kinds while it is taken over; ``drain_timeout`` 0 moves no
    pods, and pods that stay hold nothing up if it is to ``go_on_undrained``.
    """

    machine: Machine
    is_control_plane: bool
    control_planes: tuple[Machine, ...]
    timeout: float
    drain_timeout: float
    go_on_undrained: bool


@dataclass(frozen=True)
class Outage(Task):
    """A task after which the machine is back.

    ``accept_quorum_loss``: etcd may stop while one of two control planes is down.
    """

    accept_quorum_loss: bool


TASK: Kinds = {
    "node": str,
    "address": str,
    "machineType": str,
    "controlPlanes": list,
    "timeout": (int, float),
    "drainTimeout": (int, float),
    "goOnUndrained": bool,
}
"""The inputs of a resource that is a task."""


def task(inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a task from checked inputs."""
    return {
        "machine": Machine(inputs["node"], inputs["address"]),
        "is_control_plane": inputs["machineType"] == "controlplane",
        "control_planes": control_planes(inputs["controlPlanes"]),
        "timeout": float(inputs["timeout"]),
        "drain_timeout": float(inputs["drainTimeout"]),
        "go_on_undrained": bool(inputs["goOnUndrained"]),
    }
