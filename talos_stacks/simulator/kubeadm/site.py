"""The settings and programs that the machines of one kubeadm cluster share."""

import secrets
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.simulator.kubeadm.description import ClusterSpec, NodeSpec
from talos_stacks.simulator.machine.environment import Simulation


def _new_token() -> str:
    return f"{secrets.token_hex(3)}.{secrets.token_hex(8)}"


@dataclass(frozen=True)
class KubeadmEnvironment:
    """Shared settings of a kubeadm cluster.

    ``programs`` is the folder with kubeadm and the control plane binaries other than ``etcd``. ``token`` is the
    bootstrap token that nodes join with.
    """

    description: ClusterSpec
    simulation: Simulation
    programs: Path
    etcd: Path
    token: str = field(default_factory=_new_token, repr=False)

    @property
    def folder(self) -> Path:
        """The folder that holds the files of all machines."""
        return self.simulation.workdir / "kubeadm"

    def root(self, node: NodeSpec) -> Path:
        """Return the folder that is ``/`` on a machine."""
        return self.folder / node.name
