"""Replicated storage on the nodes: which replicas are healthy, and the invariant that one always is.

Each volume has three replicas, or one per failure domain if there are fewer domains. Every placement is assumed to
occur, so the lowest redundancy falls by one for each domain that has a node down or rebuilding.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.journal import Entry, Journal, JournalEvent
from talos_stacks.simulator.machine.views import MachineView

LAST_REPLICA = "a volume without a healthy replica"
REPLICAS = 3
REBUILD = 600.0
"""Simulated seconds until a node's replicas are healthy again, or until those of a removed node exist elsewhere."""
_STOPS = (JournalEvent.REBOOT, JournalEvent.POWER_OFF)
_REMOVALS = (JournalEvent.RESET, JournalEvent.DELETED)


@dataclass(frozen=True)
class StorageLayout:
    """The simulated systems, by the names of their presets, and where they run. ``zones`` is keyed by machine name."""

    systems: frozenset[str] = frozenset()
    zones: Mapping[str, str] = field(default_factory=dict)
    uses_control_planes: bool = False


@dataclass
class StorageNode:
    """A machine with replicas. ``started`` is when its storage pods started, and None while they do not run."""

    hostname: str
    zone: str
    started: float | None
    healthy_since: float | None
    is_up: bool = True
    timer: asyncio.TimerHandle | None = None


Snapshot = Mapping[str, float | None]
"""Since when the replicas on each machine have been healthy, or None if they are not."""


class ReplicatedStorage:
    """Follows the machines through the journal. It reports nothing while ``layout`` has no system."""

    def __init__(self, journal: Journal, clock: Clock, find: Callable[[str], MachineView | None]) -> None:
        self.layout: Callable[[], StorageLayout] = StorageLayout
        self.rebuild_seconds = REBUILD
        self.nodes: dict[str, StorageNode] = {}
        self._journal, self._clock, self._find = journal, clock, find
        self._cordoned: set[str] = set()
        self._history: list[tuple[float, Snapshot]] = [(0.0, {})]
        self._redundancy = (0, 0)
        self._enabled = True
        journal.watch(self._handle_entry)

    def disable(self) -> None:
        """Stop following the machines, because the lab is shutting down."""
        self._enabled = False

    def snapshot_at(self, moment: float) -> Snapshot:
        """Return the state at an earlier time, which is what an operator's status shows."""
        return next((snapshot for at, snapshot in reversed(self._history) if at <= moment), {})

    def set_cordon(self, hostname: str, is_cordoned: bool) -> None:
        """Note a cordon. After a reboot, the storage pods start only once their Node is uncordoned."""
        (self._cordoned.add if is_cordoned else self._cordoned.discard)(hostname)
        for name, node in self.nodes.items():
            if node.hostname == hostname:
                self._start_pods(name, node)

    def _handle_entry(self, entry: Entry) -> None:
        name, event = entry["machine"], entry["event"]
        if self._enabled and event == JournalEvent.KUBELET_JOINED:
            self._on_joined(name)
        elif self._enabled and event in (*_STOPS, *_REMOVALS) and (node := self.nodes.get(name)):
            self._on_stopped(name, node, is_removed=event in _REMOVALS)

    def _on_joined(self, name: str) -> None:
        machine, layout, now = self._find(name), self.layout(), self._clock.now()
        if not (machine and machine.session):
            return
        if node := self.nodes.get(name):
            node.is_up, node.hostname = True, machine.session.hostname
            self._start_pods(name, node)
        elif layout.uses_control_planes or machine.session.settings.role == "worker":
            self.nodes[name] = StorageNode(machine.session.hostname, layout.zones.get(name, ""), now, now)
            self._on_change(name)

    def _on_stopped(self, name: str, node: StorageNode, *, is_removed: bool) -> None:
        if node.is_up or is_removed:
            self._schedule(node, (lambda: self._forget(name)) if is_removed else None)
        node.is_up, node.started, node.healthy_since = False, None, None
        # Only a destroy removes nodes without a cordon, and it is meant to erase the data.
        self._on_change(name, is_intended=is_removed and node.hostname not in self._cordoned)

    def _start_pods(self, name: str, node: StorageNode) -> None:
        def finish_rebuild() -> None:
            node.healthy_since = self._clock.now()
            self._on_change(name)

        if node.is_up and node.started is None and node.hostname not in self._cordoned:
            node.started = self._clock.now()
            self._schedule(node, finish_rebuild)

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
        has_zones = len({node.zone for node in self.nodes.values()}) > 1
        domains = {name: node.zone if has_zones else name for name, node in self.nodes.items()}
        unhealthy = sorted(name for name, node in self.nodes.items() if node.healthy_since is None)
        replicas = min(REPLICAS, len(set(domains.values())))
        healthy = max(replicas - len({domains[name] for name in unhealthy}), 0)
        before, self._redundancy = self._redundancy, (healthy, replicas)
        if before == self._redundancy or not self._enabled or not self.layout().systems:
            return
        self._journal.record(JournalEvent.REDUNDANCY, healthy=healthy, replicas=replicas)
        if before[0] and not healthy and replicas > 1 and not is_intended:  # a single replica is lost by any reboot
            self._journal.violation(LAST_REPLICA, machine, unhealthy=unhealthy)
