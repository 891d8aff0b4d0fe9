"""A simulated cluster for Talos upgrades."""

import itertools
from typing import Any

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.machinery.contract import contract_of
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.simulator.machine.lab import Lab
from tests.simulator.machine.patches import SCHEMATIC, installer

PLANES = ("cp1", "cp2", "cp3")
_patches = itertools.count(DEFAULT_TALOS.patch + 1)


class TalosUpgrade:
    """An upgrade of one node to a version that no earlier test has used."""

    def __init__(self, lab: Lab, name: str, *control_planes: str, **settings: object) -> None:
        self.lab = lab
        control_planes = control_planes or PLANES
        self.machine: SimulatedMachine = lab.named(name)
        self.version = f"{contract_of(lab.talos)}.{next(_patches)}"
        self.messages: list[str] = []
        self.since = len(lab.journal.entries)
        image = installer(self.version)
        fields: dict[str, Any] = {
            "timeout": 40.0,
            "drain_timeout": 5.0,
            "go_on_undrained": False,
            "staged": False,
            **settings,
        }
        self.release = TalosInstallation(
            self._machine_spec(name),
            name in control_planes,
            tuple(map(self._machine_spec, control_planes)),
            version=self.version,
            schematic=SCHEMATIC,
            image=image,
            accept_quorum_loss=False,
            **fields,
        )

    def _machine_spec(self, name: str) -> NodeRef:
        return NodeRef(name, self.lab.named(name).hardware.address)

    async def run(self) -> None:
        await upgrade_node(self.release, self.lab.credentials(), self.messages.append, adopt=False)

    def count(self, event: str) -> int:
        """Count the node's journal events of this kind since this object was created."""
        entries = self.lab.journal.entries[self.since :]
        return sum(entry["event"] == event and entry["machine"] == self.machine.name for entry in entries)
