"""What the machines of one kubeadm cluster have in common."""

import secrets
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.simulator.kubeadm.description import Description, Part
from talos_stacks.simulator.machine.environment import MachineWorld


def _new_token() -> str:
    return f"{secrets.token_hex(3)}.{secrets.token_hex(8)}"


@dataclass(frozen=True)
class Site:
    """Owns nothing. ``programs`` is the folder with kubeadm and the control plane's programs beside ``etcd``.

    Machines join with the ``token``.
    """

    description: Description
    world: MachineWorld
    programs: Path
    etcd: Path
    token: str = field(default_factory=_new_token, repr=False)

    @property
    def folder(self) -> Path:
        """Where the machines have their files."""
        return self.world.workdir / "kubeadm"

    def root(self, part: Part) -> Path:
        """Return what is ``/`` on a machine."""
        return self.folder / part.name
