"""The membership of a machine in its cluster, as a resource: its properties, and what it means that they differ."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.lifecycle.node.spec import TASK, Task, task
from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes
from talos_stacks.lifecycle.provider.unknown import UNKNOWN

REMOVED = "removed"
"""A control plane that runs, and is no member of etcd any more."""
KUBEADM = "kubeadm"
"""The stage of a node whose address belongs to the kubeadm machine that it is to replace."""


@dataclass(frozen=True)
class Membership(Task):
    """A machine, and how its membership ends.

    ``labels`` are the system partitions that are wiped, the whole system disk without any; ``reboot``: it comes back,
    otherwise it is switched off.
    """

    labels: tuple[str, ...]
    reboot: bool

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Membership":
        """Take checked inputs."""
        return cls(**task(inputs), labels=tuple(inputs["systemLabelsToWipe"]), reboot=bool(inputs["reboot"]))


_KINDS: Kinds = {**TASK, "systemLabelsToWipe": list, "reboot": bool}
_IDENTITY = ("address", "machineType")
"""What makes it another machine; all else are settings of its end."""


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with inputs: property and reason. What is not known yet is right."""
    yield from mistakes(inputs, _KINDS, "membership")
    labels = inputs.get("systemLabelsToWipe")
    if isinstance(labels, list) and labels and "STATE" not in labels:
        yield "systemLabelsToWipe", "has no STATE: the machine would come back with its configuration, and join again"


def ended(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return why what is on record is no membership any more: seen by a refresh, or another machine is wanted."""
    seen = [name for name in ("stage", "etcd") if state.get(name)]
    return [*seen, *(name for name in _IDENTITY if inputs.get(name) not in (state.get(name), UNKNOWN))]
