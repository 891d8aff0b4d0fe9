"""A simulated cluster for Talos upgrades."""

import itertools
from dataclasses import replace
from typing import Any

from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.machinery.contract import contract_of
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.simulator.machine.lab import Lab, cancel_when
from tests.simulator.machine.patches import SCHEMATIC, installer

PLANES = ("cp1", "cp2", "cp3")
_patches = itertools.count(DEFAULT_TALOS.patch + 1)


async def configure(lab: Lab, name: str, *patches: str) -> None:
    """Apply a node's configuration with patches."""
    role = "controlplane" if name in PLANES else "worker"
    await lab.apply(lab.named(name), lab.configuration(name, role, *patches, vip=True))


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

    def again(self) -> TalosUpgrade:
        """Return the same upgrade with the default timeout."""
        copy = TalosUpgrade(self.lab, self.machine.name)
        copy.version, copy.since = self.version, self.since
        copy.release = replace(self.release, timeout=40.0)
        return copy

    def _machine_spec(self, name: str) -> NodeRef:
        return NodeRef(name, self.lab.named(name).hardware.address)

    async def run(self) -> None:
        await upgrade_node(self.release, self.lab.credentials(), self.messages.append, adopt=False)

    async def interrupt_at(self, event: str) -> None:
        """Start the upgrade, and cancel it as soon as the journal has this event."""
        await cancel_when(self.run(), lambda: self.count(event), event)

    def count(self, event: str) -> int:
        """Count the node's journal events of this kind since this object was created."""
        entries = self.lab.journal.entries[self.since :]
        return sum(entry["event"] == event and entry["machine"] == self.machine.name for entry in entries)

    async def leftovers(self, *, ignoring: str = UNVERIFIED) -> list[str]:
        """Return our annotations and the cordon. The Lease check's annotation rightly stays until the gate passes."""
        node = await (await api(self.lab)).nodes.one(self.machine.name)
        assert node
        ours = [key for key in node["metadata"].get("annotations", {}) if key.startswith("talos-stacks.dev/")]
        ours = [key for key in ours if key != ignoring]
        return [*ours, *(["unschedulable"] if node["spec"].get("unschedulable") else [])]
