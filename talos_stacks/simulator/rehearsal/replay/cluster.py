"""The history of a whole lab, and the figures that a reviewer needs: order, reboots, drains, quorum and API gaps."""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from talos_stacks.simulator.journal import Entry, JournalEvent
from talos_stacks.simulator.rehearsal.replay.availability import ApiTracker, EtcdTracker, Quorum
from talos_stacks.simulator.rehearsal.replay.machine import DRAINED, MachineHistory


@dataclass(frozen=True)
class Gap:
    """A time without the Kubernetes API, in simulated seconds. If ``is_open``, the API has not come back."""

    start: float
    end: float
    is_open: bool = False

    @property
    def seconds(self) -> float:
        """The duration."""
        return self.end - self.start


class History:
    """What has happened since the journal entry number ``start``. Earlier entries only set the initial state."""

    def __init__(self, entries: Iterable[Entry] = (), start: int = 0) -> None:
        self.machines: dict[str, MachineHistory] = {}
        self.events: list[Entry] = []
        """The entries from ``start`` on, without API calls."""
        self.quorums: list[tuple[float, Quorum]] = []
        """The initial quorum and each change, with its time."""
        self.availability: list[tuple[float, bool]] = []
        """Whether the Kubernetes API was available at first and after each change, with its time."""
        self.now = 0.0
        self._start = start
        self._etcd, self._api = EtcdTracker(), ApiTracker()
        for entry in entries:
            self.observe(entry)

    def observe(self, entry: Entry) -> None:
        """Handle the journal's next entry."""
        self.now = float(entry["at"])
        if entry["event"] == JournalEvent.CALL:
            return
        if entry["event"] == JournalEvent.REGISTERED:
            self.machines.setdefault(entry["machine"], MachineHistory(entry["machine"]))
        machine = self.machines.get(entry["member"] if entry["event"] == JournalEvent.ETCD_LEFT else entry["machine"])
        if machine:
            machine.observe(entry)
        quorum = self._etcd.observe(entry)
        is_available = self._api.observe(entry, quorum)
        if quorum and (not self.quorums or self.quorums[-1][1] != quorum):
            self.quorums.append((self.now, quorum))
        if is_available is not None and (not self.availability or self.availability[-1][1] != is_available):
            self.availability.append((self.now, is_available))
        if entry.get("n", self._start) >= self._start:
            self.events.append(entry)
            return
        self.quorums = [(0.0, quorum)] if quorum else []
        self.availability = [] if is_available is None else [(0.0, is_available)]
        if machine and entry["event"] == JournalEvent.DELETED:
            del self.machines[machine.name]
        elif machine:
            machine.restart()

    @property
    def changed(self) -> list[MachineHistory]:
        """The machines that have taken a step or are busy with one, in the order in which they began."""
        changed = (machine for machine in self.machines.values() if machine.steps or len(machine.states) > 1)
        return sorted(changed, key=lambda machine: machine.turn[0])

    @property
    def order(self) -> list[list[MachineHistory]]:
        """The changed machines in batches. A machine is in a batch if it began before the batch had ended."""
        batches: list[list[MachineHistory]] = []
        for machine in self.changed:
            if batches and machine.turn[0] < max(other.turn[1] for other in batches[-1]):
                batches[-1].append(machine)
            else:
                batches.append([machine])
        return batches

    @property
    def reboots(self) -> int:
        """The number of reboots and power cycles of running nodes."""
        return sum(machine.reboots for machine in self.machines.values())

    @property
    def drains(self) -> int:
        """The number of completed drains."""
        return sum(machine.steps.count(DRAINED) for machine in self.machines.values())

    @property
    def lowest_quorum(self) -> Quorum | None:
        """The quorum with the fewest voters to spare, and of those the one with the most voters down."""
        quorums = (quorum for _, quorum in self.quorums)
        return min(quorums, key=lambda quorum: (quorum.spare, quorum.up - quorum.voters), default=None)

    @property
    def lowest_redundancy(self) -> tuple[int, int] | None:
        """The fewest healthy replicas of a volume and its number of replicas, if the storage was ever degraded."""
        states = ((e["healthy"], e["replicas"]) for e in self.events if e["event"] == JournalEvent.REDUNDANCY)
        return min((state for state in states if state[0] < state[1]), default=None)

    @property
    def gaps(self) -> list[Gap]:
        """The times without the Kubernetes API. One that began before the first event counts from that event."""
        first = float(self.events[0]["at"]) if self.events else self.now
        changes = pairwise([*self.availability, (self.now, None)])
        return [
            Gap(max(start, first), end, is_open=following is None)
            for (start, is_available), (end, following) in changes
            if not is_available and (following is None or end > max(start, first))
        ]
