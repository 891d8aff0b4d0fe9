"""The end of a machine of a kubeadm cluster, as a resource: its properties, and what it means that they differ."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.lifecycle.node.spec import TASK, KubeadmMachine, Machine, Task, task
from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes

BACK = "back"
"""The property that says that a refresh saw the machine again, as one of kubeadm's."""


@dataclass(frozen=True)
class Departure(Task):
    """A machine that kubeadm set up, and how it goes.

    ``successor`` has joined before, or joins afterwards, at the same address. ``server`` is the id of the server that
    the machine is, where the program can stop it; empty where a person does.
    """

    successor: Machine
    server: str = ""

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Departure":
        """Take checked inputs."""
        given = task(inputs)
        if given["is_control_plane"]:
            given["machine"] = KubeadmMachine(inputs["node"], inputs["address"])
        successor = Machine(inputs["successor"]["node"], inputs["successor"]["address"])
        return cls(**given, successor=successor, server=inputs["server"])

    @property
    def address_is_kept(self) -> bool:
        """Whether it goes first, because another machine is to have its address."""
        return self.successor.address == self.machine.address


_KINDS: Kinds = {**TASK, "successor": dict, "server": str}
failures = partial(mistakes, kinds=_KINDS, resource="departure")
"""Yields what is wrong with inputs."""
