"""The environment that all machines of a lab share: clock, journal, faults and the list of machines."""

import asyncio
import shutil
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.faults import Faults
from talos_stacks.simulator.image_factory.images import Registry
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.detached_volume import DetachedVolume
from talos_stacks.simulator.machine.discovery import Discovery
from talos_stacks.simulator.machine.invariants import Invariants
from talos_stacks.simulator.machine.reports import Reports
from talos_stacks.simulator.machine.storage import ReplicatedStorage
from talos_stacks.simulator.machine.views import MachineView, NodeView
from talos_stacks.simulator.machine.workloads.daemon_set import DaemonSetRollout


@dataclass
class Simulation:
    """The environment of every machine. It keeps the list of machines and monitors the invariants."""

    clock: Clock
    journal: Journal
    faults: Faults
    etcd: Path
    """The real etcd binary."""
    workdir: Path
    """Holds one directory per machine, until that machine is deleted."""
    registry: Registry = field(default_factory=Registry)
    etcdutl: Path = Path("etcdutl")
    """The real etcdutl binary."""
    kubernetes: Path | None = None
    """The folder with the real control plane binaries, or None to use the mini API server."""
    manifests_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Lets one control plane node at a time apply the bootstrap manifests."""
    machines: dict[str, MachineView] = field(default_factory=dict)
    """The Talos machines by UUID."""
    blocked_by_pdb: set[str] = field(default_factory=set)
    """The names of the machines that have the pod of the ``budget-at-zero`` fault."""
    members: dict[int, str] = field(default_factory=dict)
    """Machine names by etcd member ID."""
    service_accounts_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held by the control plane node that serves ``kubernetesTalosAPIAccess``. The others queue, as on Talos."""
    registrations: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(8))
    """Limits the kubelets that call an API server at once. Hundreds would all time out on a busy host, and retry."""
    is_cni_installed: Callable[[], bool] = lambda: False
    """Return whether a cluster with ``cni: none`` has got its CNI. The mini API server has no pods that could tell."""
    has_cni_daemon_set: bool = False
    """Whether the cluster comes from kubeadm, so that a node's pod network depends on a pod of its CNI plugin."""
    has_own_cloud_controller: bool = False
    """Whether Nodes count as initialized at once. A kubeadm cluster has a cloud controller that its copy here lacks."""
    encrypts_at_rest: bool = True
    """False if the kubeadm API servers lack the keys that the real ones have, and so could not read Talos's Secrets."""
    has_fixed_wiring: bool = True
    """Whether a machine is lost if it changes its VLAN or gateway, or stops admitting its operator."""
    is_isolated: bool = False
    """Whether the lab has a network namespace of its own, in which it may change the routes."""
    leases: dict[str, dict[str, float]] = field(default_factory=lambda: defaultdict(dict))
    """The Unix time of the last renewal by cluster and Node, for the mini API server. This saves etcd the writes."""
    frozen: dict[str, Reports] = field(default_factory=dict)
    """The last reports of each cluster whose etcd has an alarm, and so rejects newer ones."""
    daemon_sets: dict[str, DaemonSetRollout] = field(default_factory=lambda: defaultdict(DaemonSetRollout))
    """The pods of the mini API server's DaemonSets, by UID."""
    detached_volumes: dict[str, DetachedVolume] = field(default_factory=dict)
    """The cloud volumes that machines have left behind, by serial number."""

    def __post_init__(self) -> None:
        self.invariants = Invariants(self.journal)
        self.storage = ReplicatedStorage(self.journal, self.clock, self.find)
        self.discovery = Discovery(self.clock)
        self.faults.watch(self._on_fault_change)

    def register(self, machine: MachineView) -> None:
        """Add a machine. Raises ValueError if another machine has the same UUID, name or address."""
        hardware = machine.hardware
        for other in self.machines.values():
            for key in ("uuid", "name", "address"):
                if getattr(other.hardware, key) == getattr(hardware, key):
                    raise ValueError(f"{key} {getattr(hardware, key)} already belongs to machine {other.name}")
        self.machines[hardware.uuid] = machine

    def forget(self, machine: MachineView) -> None:
        """Remove a machine."""
        self.machines.pop(machine.hardware.uuid, None)

    def find(self, name: str) -> MachineView | None:
        """Return a machine by UUID, name or address."""
        for machine in self.machines.values():
            if name in (machine.hardware.uuid, machine.hardware.name, machine.hardware.address):
                return machine
        return None

    def running_nodes(self, cluster_key: str) -> Iterator[NodeView]:
        """Yield the running nodes that are configured for a cluster."""
        for machine in self.machines.values():
            session = machine.session
            if session and session.running and session.settings.cluster_key == cluster_key:
                yield session

    async def stop(self) -> None:
        """Power off and delete every machine. Invariants are not checked from here on."""
        self.invariants.disable()
        self.storage.disable()
        await asyncio.gather(*(machine.delete() for machine in list(self.machines.values())))
        for serial in self.detached_volumes:
            shutil.rmtree(self.workdir / serial, ignore_errors=True)

    def _on_fault_change(self, name: str, fault: str, on: bool) -> None:
        if machine := self.find(name):
            machine.on_fault_change(fault, on)
        if fault == "detached-replica":
            self.storage.set_detached_replica(name, on)
