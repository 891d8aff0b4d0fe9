"""Inputs of the Departure resource, which removes one machine of a kubeadm cluster."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Self, override

from talos_stacks.lifecycle.inputs import check_inputs, wire
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef, NodeTask, read_machine, write_machine


@dataclass(frozen=True)
class KubeadmRemoval(NodeTask):
    """A kubeadm machine to remove.

    ``successor`` is its replacement, which joins before the removal, or afterwards if it has the same address.
    ``server`` is its OpenStack server ID, or empty if the operator has to power it off.
    """

    successor: NodeRef = field(metadata=wire("successor", dict, decode=read_machine, encode=write_machine))
    server: str = field(default="", metadata=wire("server", str))

    @classmethod
    @override
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Parse validated inputs or a state. The machine is marked as kubeadm's if it is a control plane."""
        removal = super().of(values)
        machine = KubeadmMachine(removal.machine.name, removal.machine.address)
        return replace(removal, machine=machine) if removal.is_control_plane else removal

    @property
    def address_is_kept(self) -> bool:
        """Whether the successor takes over the address, so that this machine has to be removed first."""
        return self.successor.address == self.machine.address


failures = partial(check_inputs, kinds=KubeadmRemoval.property_types(), resource="Departure")
