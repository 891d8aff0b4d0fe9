"""Replicated storage on the nodes: which replicas are healthy, and the invariant that one always is.

Each volume has three replicas, or one per failure domain if there are fewer domains. Every placement is assumed to
occur, so the lowest redundancy falls by one for each domain that has a node down or rebuilding.
"""

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from typing import Any, Self

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import Entry, Journal, JournalEvent
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import MachineView

DISK_NAME = "default-disk"
_USER_VOLUME = "longhorn"
"""A machine that joins with a user volume of this name has its replicas there, and not in /var/lib/longhorn."""
_USER_VOLUME_PATH = f"/var/mnt/{_USER_VOLUME}/"

LAST_REPLICA = "a volume without a healthy replica"
_REPLICAS = 3
_REBUILD = 600.0
"""Simulated seconds until a node's replicas are healthy again, or until those of a removed node exist elsewhere."""
REACTION = 15.0
"""Simulated seconds until an operator reacts to a cordon or to a stopped pod. This is Rook's requeue interval."""
_TERMINATION = 5.0
"""Simulated seconds from the eviction of a pod until it is gone."""
_STOPS = (JournalEvent.REBOOT, JournalEvent.POWER_OFF)
_REMOVALS = (JournalEvent.RESET, JournalEvent.DELETED)


class DiskChangeError(ValueError):
    """The webhook has rejected a change."""


def _default_spec() -> dict[str, Any]:
    return {"path": "/var/lib/longhorn/", "diskType": "filesystem", "allowScheduling": True}


@dataclass
class LonghornDisk:
    """The disk of a Longhorn Node. ``spec`` is None while the disk is removed from it.

    Source: longhorn-manager v1.12.1, controller/node_controller.go and webhook/resources/node/validator.go.
    """

    spec: dict[str, Any] | None = field(default_factory=_default_spec)
    erased_at: float | None = None
    """When the disk lost the UUID that Longhorn has recorded, or None if it still has it."""

    @classmethod
    def on_user_volume(cls) -> Self:
        """Return a disk whose data path is the user volume."""
        return cls({**_default_spec(), "path": _USER_VOLUME_PATH})

    @property
    def is_user_volume(self) -> bool:
        """Whether the disk is the user volume, which a reset keeps."""
        return self.spec is not None and self.spec.get("path") == _USER_VOLUME_PATH

    @property
    def is_erased(self) -> bool:
        """Whether the disk's UUID differs from the recorded one."""
        return self.erased_at is not None

    @property
    def is_usable(self) -> bool:
        return self.spec is not None and not self.is_erased

    def change(self, spec: dict[str, Any] | None) -> None:
        """Change, remove or add the disk. Raises DiskChangeError."""
        if spec is None and self.spec and (self.spec.get("allowScheduling") or self.is_usable):
            raise DiskChangeError(f"disable the disk {DISK_NAME}, and remove its replicas, before you delete it")
        if spec is not None and self.spec is None:
            self.erased_at = None
        self.spec = spec


@dataclass(frozen=True)
class StorageLayout:
    """The simulated systems, by the names of their presets, and where they run. ``zones`` is keyed by machine name."""

    systems: frozenset[str] = frozenset()
    zones: Mapping[str, str] = frozendict()
    uses_control_planes: bool = False
    repairs_disks: bool = False
    """Whether a simulated administrator adds an erased disk to Longhorn again as soon as its node is back."""
    deletes_volumes: bool = False
    """Whether the data disks of a machine are deleted with it."""


class PodState(Enum):
    """The state of a system's pod on one node."""

    RUNNING = auto()
    LOST = auto()
    """Its machine went down without a drain."""
    TERMINATING = auto()
    PENDING = auto()
    """It is gone, and its replacement waits for the Node."""


@dataclass
class StorageNode:
    """A machine with replicas. ``started`` is when its storage pods started, and None while they do not run."""

    hostname: str
    zone: str
    started: float | None
    healthy_since: float | None
    is_up: bool = True
    is_shut_down: bool = False
    """Whether the user has shut the machine down."""
    timer: asyncio.TimerHandle | None = None
    degraded_at: float = 0.0
    """When its replicas last stopped being healthy."""
    evicted: dict[str, float] = field(default_factory=dict)
    """When the evicted pod of each system is gone. On a machine that is down, it never is."""

    def pod_state(self, system: str, now: float) -> PodState:
        if system in self.evicted:
            return PodState.TERMINATING if now < self.evicted[system] else PodState.PENDING
        if not self.is_up:
            return PodState.LOST
        return PodState.PENDING if self.started is None else PodState.RUNNING


Snapshot = Mapping[str, float | None]
"""Since when the replicas on each machine have been healthy, or None if they are not."""


class ReplicatedStorage:
    """Follows the machines through the journal. It reports nothing while ``layout`` has no system."""

    def __init__(self, journal: Journal, clock: Clock, find: Callable[[str], MachineView | None]) -> None:
        self.layout: Callable[[], StorageLayout] = StorageLayout
        self.rebuild_seconds = _REBUILD
        self.nodes: dict[str, StorageNode] = {}
        self._journal, self._clock, self._find = journal, clock, find
        self.serials: dict[str, int] = {}
        """A number from 1 for each machine that has ever had replicas."""
        self.cordoned: dict[str, float] = {}
        """When each cordoned Node was cordoned."""
        self.detached: dict[str, float] = {}
        """When each machine got its replica of the detached volume. Nothing rebuilds those."""
        self.primary = ""
        """The machine with the PostgreSQL primary."""
        self.longhorn_disks: defaultdict[str, LonghornDisk] = defaultdict(LonghornDisk)
        """The disk of each machine. It outlives the Node, as Longhorn's own Node does."""
        self._erasures: dict[str, list[float]] = {}
        self._history: list[tuple[float, Snapshot]] = [(0.0, {})]
        self._redundancy = (0, 0)
        self._enabled = True
        journal.watch(self._handle_entry)

    def disable(self) -> None:
        self._enabled = False

    def snapshot_at(self, moment: float) -> Snapshot:
        """Return the state at an earlier time, which is what an operator's status shows."""
        return next((snapshot for at, snapshot in reversed(self._history) if at <= moment), {})

    @property
    def has_zones(self) -> bool:
        """Whether the failure domains are zones, and not nodes."""
        return len({node.zone for node in self.nodes.values()}) > 1

    def count_erasures(self, machine: str, moment: float) -> int:
        """Return how often a machine's replicas had been erased at some time."""
        return sum(at < moment for at in self._erasures.get(machine, ()))

    def is_cordon_noticed(self, node: StorageNode) -> bool:
        """Return whether a Node has been cordoned for long enough that the operators have reacted."""
        return self.cordoned.get(node.hostname, math.inf) + REACTION <= self._clock.now()

    def set_cordon(self, hostname: str, is_cordoned: bool) -> None:
        """Note a cordon. After an eviction or a reboot, the storage pods start only once their Node is uncordoned."""
        if is_cordoned:
            self.cordoned.setdefault(hostname, self._clock.now())
        else:
            self.cordoned.pop(hostname, None)
        for name, node in self._nodes_named(hostname):
            self._start_pods(name, node)

    def evict(self, hostname: str, system: str) -> None:
        """Delete a system's pod on a Node. The systems share the node's replicas, which stop with its last pod."""
        for name, node in self._nodes_named(hostname):
            node.evicted.setdefault(system, self._clock.now() + _TERMINATION if node.is_up else math.inf)
            if node.started is not None and node.evicted.keys() >= self.layout().systems:
                self._schedule(node, None)
                self._stop_replicas(name, node)
            self._start_pods(name, node)

    def delete_node(self, hostname: str) -> None:
        """Note the deletion of a Node. If its machine is down, its pods are gone and its replicas move elsewhere."""
        for name, node in self._nodes_named(hostname):
            if not node.is_up:
                node.evicted = dict.fromkeys(self.layout().systems, 0.0)
                if node.timer is None:
                    self._schedule(node, partial(self._forget, name))
        self.set_cordon(hostname, False)

    def set_detached_replica(self, machine: str, exists: bool) -> None:
        """Create or delete a machine's replica of the detached volume."""
        if exists:
            self.detached[machine] = self._clock.now()
        else:
            self.detached.pop(machine, None)

    def change_longhorn_disk(self, hostname: str, spec: dict[str, Any] | None) -> None:
        """Change, remove or add a Node's disk. The rebuild starts once it is usable. Raises DiskChangeError."""
        for name, node in self._nodes_named(hostname):
            self.longhorn_disks[name].change(spec)
            if node.started is not None and node.healthy_since is None:
                self._rebuild(name, node)

    def _nodes_named(self, hostname: str) -> list[tuple[str, StorageNode]]:
        return [(name, node) for name, node in self.nodes.items() if node.hostname == hostname]

    def _handle_entry(self, entry: Entry) -> None:
        name, event = entry["machine"], entry["event"]
        if self._enabled and event == JournalEvent.KUBELET_JOINED:
            self._on_joined(name)
        elif event == JournalEvent.PLANNED_SHUTDOWN and (node := self.nodes.get(name)):
            node.is_shut_down = True
        elif self._enabled and event in (*_STOPS, *_REMOVALS) and (node := self.nodes.get(name)):
            keeps_config = "STATE" not in (entry.get("labels") or ["STATE"])
            self._on_stopped(name, node, is_removed=event in _REMOVALS, keeps_config=keeps_config)
            if event in _REMOVALS and self._erases_replicas(entry):
                self._on_erased(name, node)
                self._erase_longhorn_disk(name, keeps_config=keeps_config)

    def _erases_replicas(self, removal: Entry) -> bool:
        if self.longhorn_disks[removal["machine"]].is_user_volume:
            return removal["event"] == JournalEvent.DELETED and self.layout().deletes_volumes
        return not removal.get("labels") or "EPHEMERAL" in removal["labels"]

    def _on_erased(self, name: str, node: StorageNode) -> None:
        intact = [holder for holder, at in self.detached.items() if at > max(self._erasures.get(holder, [-1.0]))]
        self._erasures.setdefault(name, []).append(self._clock.now())
        if intact == [name] and node.hostname in self.cordoned and "longhorn" in self.layout().systems:
            self._journal.violation(LAST_REPLICA, name, unhealthy=sorted(self.detached))

    def _erase_longhorn_disk(self, name: str, *, keeps_config: bool) -> None:
        if "longhorn" not in self.layout().systems:
            return
        if not self.longhorn_disks[name].is_erased:
            self.longhorn_disks[name].erased_at = self._erasures[name][-1]
        is_destroyed = not keeps_config and not any(node.is_up for node in self.nodes.values())
        if is_destroyed:  # the next cluster has a new Longhorn
            self.longhorn_disks.clear()

    def _has_room_for_replicas(self, name: str) -> bool:
        """Return whether a machine's replicas can be built on its own disk, or else on a spare node."""
        usable = [other for other in self.nodes if self.longhorn_disks[other].is_usable]
        return name in usable or len(usable) >= _REPLICAS

    def _on_joined(self, name: str) -> None:
        machine, layout, now = self._find(name), self.layout(), self._clock.now()
        if not (machine and machine.session):
            return
        if layout.repairs_disks:
            self.longhorn_disks[name].erased_at = None
        if node := self.nodes.get(name):
            node.is_up, node.hostname = True, machine.session.hostname
            node.is_shut_down = False
            node.evicted = dict.fromkeys(node.evicted, now)
            self._start_pods(name, node)
        elif layout.uses_control_planes or machine.session.settings.role == "worker":
            if name not in self.serials and _has_longhorn_volume(machine.session.settings):
                self.longhorn_disks[name] = LonghornDisk.on_user_volume()
            self.nodes[name] = StorageNode(machine.session.hostname, layout.zones.get(name, ""), now, now)
            if not self._has_room_for_replicas(name):
                self.nodes[name].healthy_since = None
            self.serials.setdefault(name, len(self.serials) + 1)
            self._on_change(name)

    def _on_stopped(self, name: str, node: StorageNode, *, is_removed: bool, keeps_config: bool) -> None:
        if node.started is not None and self.layout().systems:
            self._journal.record(JournalEvent.PODS_KILLED, name)
        if node.is_up or is_removed:
            leaves_cluster = is_removed and not keeps_config
            self._schedule(node, partial(self._forget, name) if leaves_cluster else None)
        node.is_up = False
        # Only a destroy removes nodes without a cordon, and it is meant to erase the data.
        is_destroyed = is_removed and node.hostname not in self.cordoned
        self._stop_replicas(name, node, is_intended=is_destroyed or node.is_shut_down)

    def _stop_replicas(self, name: str, node: StorageNode, *, is_intended: bool = False) -> None:
        if node.healthy_since is not None:
            node.degraded_at = self._clock.now()
        node.started = node.healthy_since = None
        self._on_change(name, is_intended=is_intended)

    def _start_pods(self, name: str, node: StorageNode) -> None:
        if not node.is_up or node.hostname in self.cordoned:
            return
        node.evicted.clear()
        if node.started is None:
            node.started = self._clock.now()
            self._rebuild(name, node)

    def _rebuild(self, name: str, node: StorageNode) -> None:
        def finish() -> None:
            if self._has_room_for_replicas(name):
                node.healthy_since = self._clock.now()
                self._on_change(name)

        self._schedule(node, finish)

    def _forget(self, name: str) -> None:
        del self.nodes[name]
        self._on_change(name)

    def _schedule(self, node: StorageNode, after_rebuild: Callable[[], None] | None) -> None:
        if node.timer:
            node.timer.cancel()
        delay = self._clock.real(self.rebuild_seconds if self.layout().systems else 0)
        node.timer = asyncio.get_running_loop().call_later(delay, after_rebuild) if after_rebuild else None

    def _on_change(self, machine: str, *, is_intended: bool = False) -> None:
        self._history.append((self._clock.now(), {name: node.healthy_since for name, node in self.nodes.items()}))
        has_zones = self.has_zones
        domains = {name: node.zone if has_zones else name for name, node in self.nodes.items()}
        unhealthy = sorted(name for name, node in self.nodes.items() if node.healthy_since is None)
        replicas = min(_REPLICAS, len(set(domains.values())))
        healthy = max(replicas - len({domains[name] for name in unhealthy}), 0)
        before, self._redundancy = self._redundancy, (healthy, replicas)
        if before == self._redundancy or not self._enabled or not self.layout().systems:
            return
        self._journal.record(JournalEvent.REDUNDANCY, healthy=healthy, replicas=replicas)
        if before[0] and not healthy and replicas > 1 and not is_intended:  # a single replica is lost by any reboot
            self._journal.violation(LAST_REPLICA, machine, unhealthy=unhealthy)


def _has_longhorn_volume(settings: Settings) -> bool:
    return any((it.get("kind"), it.get("name")) == ("UserVolumeConfig", _USER_VOLUME) for it in settings.documents)
