"""The commands' former record of a stack. ``names`` forwards to it; nothing imports it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.state import AppliedConfig, DeployedState
from talos_stacks.machinery import Bundle
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class State:
    """The secrets and applied machine configs of a stack. Functions that take a ``DeployedState`` accept it."""

    bundle: Bundle = field(repr=False)
    credentials: Credentials = field(repr=False)
    config: Mapping[str, str] = field(repr=False)
    applied: Mapping[str, str] = field(default_factory=dict)
    configurations: Mapping[str, str] = field(default_factory=dict, repr=False)
    kubeconfig: str = field(default="", repr=False)
    client_certificate: bytes = field(default=b"", repr=False)
    rotating: tuple[str, ...] = ()
    candidate_credentials: tuple[Credentials, ...] = field(default=(), repr=False)
    machines: Mapping[str, str] = field(default_factory=dict)

    def __getattr__(self, name: str) -> Any:
        """Answer as a ``DeployedState`` that does not know the addresses of its nodes."""
        if name.startswith("_"):
            raise AttributeError(name)
        nodes = {
            node: AppliedConfig(self.applied.get(node, ""), "", self.configurations.get(node, ""))
            for node in (*self.applied, *self.configurations)
        }
        deployed = DeployedState(nodes=nodes, admin_kubeconfig=self.kubeconfig, creation_errors=self.machines)
        return getattr(deployed, name)


def is_rotation_due(topology: Topology, state: DeployedState) -> bool:
    """Return whether the stack file asks for a rotation that has not reached all nodes."""
    return bool(PendingChanges(topology, state).rotations)
