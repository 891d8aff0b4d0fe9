"""What the machines of one world share: time, the journal, faults, and how they find each other."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.faults import Faults
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.discovery import Discovery
from talos_stacks.simulator.machine.invariants import Invariants
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.registry import Registry

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.machine import Machine


@dataclass
class MachineWorld:
    """The surroundings of every machine. Owns the register of machines and the watch over the invariants.

    ``etcd`` and ``etcdutl`` are the real programs; ``workdir`` holds a directory of each machine until it is deleted.
    """

    clock: Clock
    journal: Journal
    faults: Faults
    etcd: Path
    workdir: Path
    registry: Registry = field(default_factory=Registry)
    etcdutl: Path = Path("etcdutl")
    kubernetes: Path | None = (
        None  # the folder with the programs of a real control plane, None for the small API server
    )
    manifests: asyncio.Lock = field(default_factory=asyncio.Lock)  # one control plane makes objects at a time
    machines: dict[str, "Machine"] = field(default_factory=dict)
    held: set[str] = field(default_factory=set)  # names of machines that have the pod of the fault budget-at-zero
    members: dict[int, str] = field(default_factory=dict)  # etcd member id to machine name

    def __post_init__(self) -> None:
        """Begin to watch the journal and the faults."""
        self.invariants = Invariants(self.journal)
        self.discovery = Discovery(self.clock)
        self.faults.watch(self._fault_switched)

    def register(self, machine: "Machine") -> None:
        """Add a machine; refuses a uuid, name or address that another one has."""
        hardware = machine.hardware
        for other in self.machines.values():
            for key in ("uuid", "name", "address"):
                if getattr(other.hardware, key) == getattr(hardware, key):
                    raise ValueError(f"{key} {getattr(hardware, key)} already belongs to machine {other.name}")
        self.machines[hardware.uuid] = machine

    def forget(self, machine: "Machine") -> None:
        """Remove a machine."""
        self.machines.pop(machine.hardware.uuid, None)

    def find(self, name: str) -> "Machine | None":
        """A machine by uuid, name or address."""
        for machine in self.machines.values():
            if name in (machine.hardware.uuid, machine.hardware.name, machine.hardware.address):
                return machine
        return None

    def peers(self, settings: Settings) -> Iterator["Machine"]:
        """The machines that run with a configuration of the same cluster."""
        for machine in self.machines.values():
            session = machine.session
            if session and session.running and session.settings.cluster_key == settings.cluster_key:
                yield machine

    def control_planes(self, settings: Settings) -> Iterator["Machine"]:
        """The running control planes of a cluster."""
        for machine in self.peers(settings):
            if machine.session and machine.session.settings.is_control_plane:
                yield machine

    async def stop(self) -> None:
        """Power everything off for good; what breaks by that is no violation."""
        self.invariants.off()
        await asyncio.gather(*(machine.delete() for machine in list(self.machines.values())))

    def _fault_switched(self, name: str, fault: str, on: bool) -> None:
        if machine := self.find(name):
            machine.fault_switched(fault, on)
