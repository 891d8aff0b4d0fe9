"""What all machines of a lab share, such as the clock, the journal and the discovery service, and their base class."""

import asyncio
import ipaddress
import shutil
from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Unpack

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.faults import Faults
from talos_stacks.simulator.image_factory.images import Registry
from talos_stacks.simulator.journal import Details, Journal, JournalEvent
from talos_stacks.simulator.machine.invariants import Invariants
from talos_stacks.simulator.machine.partitions import Partition
from talos_stacks.simulator.machine.storage import ReplicatedStorage
from talos_stacks.simulator.machine.views import MachineView, NodeView, Reports
from talos_stacks.simulator.machine.workloads import DaemonSetRollout

_TTL = 1800.0  # simulated seconds for which a machine stays listed after its last update


@dataclass(frozen=True)
class Affiliate:
    """The last update from a machine. ``updated`` is its time in simulated seconds."""

    uuid: str
    hostname: str
    address: ipaddress.IPv4Address | ipaddress.IPv6Address
    role: str
    version: str
    updated: float


class Discovery:
    """The affiliates of each cluster. Only a reset removes one before its TTL expires."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._affiliates: dict[tuple[str, str], Affiliate] = {}

    def refresh(self, node: NodeView) -> None:
        hardware, settings = node.hardware, node.settings
        self._affiliates[(settings.cluster_key, hardware.uuid)] = Affiliate(
            hardware.uuid,
            node.hostname,
            ipaddress.ip_address(node.address),
            settings.role,
            node.entry.version,
            self._clock.now(),
        )

    def remove(self, uuid: str) -> None:
        self._affiliates = {key: affiliate for key, affiliate in self._affiliates.items() if affiliate.uuid != uuid}

    def members(self, cluster: str) -> Iterator[Affiliate]:
        """Yield the affiliates of a cluster that have not expired."""
        for (key, _), affiliate in sorted(self._affiliates.items()):
            if key == cluster and self._clock.now() - affiliate.updated < _TTL:
                yield affiliate


@dataclass(frozen=True)
class DetachedVolume:
    """Its partitions, and the ID of the etcd member whose data is on one of them, or 0."""

    partitions: Sequence[Partition]
    member: int = 0


@dataclass
class Simulation:
    """The environment of every machine. It keeps the list of machines and monitors the invariants."""

    clock: Clock
    journal: Journal
    faults: Faults
    etcd: Path
    workdir: Path
    """Holds one directory per machine, until that machine is deleted."""
    registry: Registry = field(default_factory=Registry)
    etcdutl: Path = Path("etcdutl")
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
    etcd_clusters: dict[str, str] = field(default_factory=dict)
    """The journal's name of each etcd cluster, by the fingerprint of a CA that its members have accepted."""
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
    probe_pods: dict[str, dict[str, Any]] = field(default_factory=lambda: defaultdict(dict))
    """The mini API server's pods that probe the pod network, by cluster and name."""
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
            for key in ("uuid", "name", "address", "public_address"):
                if getattr(other.hardware, key) == getattr(hardware, key) != "":
                    raise ValueError(f"{key} {getattr(hardware, key)} already belongs to machine {other.name}")
        self.machines[hardware.uuid] = machine

    def forget(self, machine: MachineView) -> None:
        self.machines.pop(machine.hardware.uuid, None)

    def find(self, name: str) -> MachineView | None:
        """Return a machine by UUID, name or address."""
        for machine in self.machines.values():
            if name in (machine.hardware.uuid, machine.hardware.name, machine.hardware.address):
                return machine
        return None

    def running_nodes(self, cluster_key: str) -> Iterator[NodeView]:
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


class PoweredMachine:
    """A machine with a task that runs while the power is on. ``name`` is its name in the lab."""

    def __init__(self, name: str, simulation: Simulation) -> None:
        self.name, self.simulation = name, simulation
        self.stage = "off"
        self.member = 0  # the etcd member ID, which belongs to the etcd data
        self._task: asyncio.Task[None] | None = None

    def record(self, event: JournalEvent, **fields: Unpack[Details]) -> None:
        self.simulation.journal.record(event, self.name, **fields)

    def fault(self, name: str) -> bool:
        return self.simulation.faults.is_active(self.name, name)

    def fault_value(self, name: str, argument: str) -> float:
        return self.simulation.faults.value(self.name, name, argument)

    async def power_off(self) -> None:
        """Cut the power. Memory is lost, and the disk is kept."""
        if self._task:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
            self._task = None
            self.record(JournalEvent.POWER_OFF)
        self.stage = "off"

    def _start_task(self, stage: str, work: Coroutine[Any, Any, None]) -> None:
        self.stage = stage
        self.record(JournalEvent.POWER_ON)
        self._task = asyncio.get_running_loop().create_task(work)
        self._task.add_done_callback(self._on_task_done)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.stage = "broken by a fault in the lab"
            self.record(JournalEvent.DEFECT, what=f"{type(error).__name__}: {error}")
            asyncio.get_running_loop().call_exception_handler({"message": "machine life", "exception": error})
