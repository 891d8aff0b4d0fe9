"""Inputs of the Departure resource, which removes one machine of a kubeadm cluster."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.lifecycle.node.spec import TASK_INPUTS, KubeadmMachine, Machine, Task, parse_task
from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs

BACK = "back"
"""The output that a refresh sets if the removed kubeadm machine is running again."""


@dataclass(frozen=True)
class KubeadmRemoval(Task):
    """A kubeadm machine to remove.

    ``successor`` is its replacement, which joins before the removal, or afterwards if it has the same address.
    ``server`` is its OpenStack server ID, or empty if the operator has to power it off.
    """

    successor: Machine
    server: str = ""

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "KubeadmRemoval":
        """Build it from validated inputs."""
        fields = parse_task(inputs)
        if fields["is_control_plane"]:
            fields["machine"] = KubeadmMachine(inputs["node"], inputs["address"])
        successor = Machine(inputs["successor"]["node"], inputs["successor"]["address"])
        return cls(**fields, successor=successor, server=inputs["server"])

    @property
    def address_is_kept(self) -> bool:
        """Whether the successor takes over the address, so that this machine has to be removed first."""
        return self.successor.address == self.machine.address


_TYPES: PropertyTypes = {**TASK_INPUTS, "successor": dict, "server": str}
failures = partial(check_inputs, kinds=_TYPES, resource="Departure")
"""Yields the property and the reason for each invalid input."""
