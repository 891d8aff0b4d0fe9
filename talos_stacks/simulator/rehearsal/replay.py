"""Replay the journal into what an update did to each machine, to etcd's quorum and to the Kubernetes API."""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise
from typing import override

from talos_stacks.findings import plural
from talos_stacks.simulator.journal import Entry, JournalEvent

CREATED, CONFIGURED, DRAINED, REBOOTED = "created", "configured", "drained", "rebooted"
"""The steps that other modules look for."""
_STEPS: dict[str, str] = {
    JournalEvent.REGISTERED: CREATED,
    JournalEvent.ETCD_BOOTSTRAP: "bootstrapped etcd",
    JournalEvent.ETCD_RESTORED: "restored etcd",
    JournalEvent.ETCD_VOTING: "joined etcd",
    JournalEvent.ETCD_LEFT: "left etcd",
    JournalEvent.INSTALLED: "installed {version}",
    JournalEvent.MOVED: "moved to {address}",
    JournalEvent.RESET: "reset",
    JournalEvent.DELETED: "deleted",
}
PROBLEMS: dict[str, str] = {
    JournalEvent.CONFIGURATION_REFUSED: "config rejected",
    JournalEvent.ADDRESS_LOST: "unreachable ({why})",
    JournalEvent.CONFIGURATION_TAKEN_BACK: "config reverted",
    JournalEvent.PULL_FAILED: "image pull failed",
    JournalEvent.INSTALL_FAILED: "installation failed",
    JournalEvent.INSTALLER_FAILED: "installer failed",
    JournalEvent.VOLUME_FAILED: "volume {volume} failed",
    JournalEvent.DRAIN_FAILED: "drain failed",
    JournalEvent.COMPONENT_FAILED: "{component} failed",
    JournalEvent.FATAL: "fatal error",
    JournalEvent.TURNED_BACK: "rolled back to {to}",
    JournalEvent.NOTHING_TO_BOOT: "nothing to boot from",
    JournalEvent.DEFECT: "simulator error",
}
"""The step of each event that shows a problem."""
_ENDS_DRAIN = frozenset(
    {
        JournalEvent.INSTALLER_STARTED,
        JournalEvent.REBOOT,
        JournalEvent.RESET,
        JournalEvent.POWER_OFF,
        JournalEvent.DELETED,
        JournalEvent.ETCD_LEFT,
    }
)
"""The events after which a cordoned Node counts as drained. A drain that fails is followed by none of them."""

_API_SERVER_STOPS = frozenset(
    {
        JournalEvent.REBOOT,
        JournalEvent.POWER_OFF,
        JournalEvent.DELETED,
        JournalEvent.ETCD_DOWN,
        JournalEvent.WIPED,
        JournalEvent.APISERVER_RESTART,
    }
)


class State(StrEnum):
    """What a machine is doing."""

    OFF = "off"
    BOOTING = "booting"
    MAINTENANCE = "maintenance"
    INSTALLING = "installing"
    JOINING = "joining"
    CORDONED = "cordoned"
    RESTARTING = "restarting"
    """Only its API server is restarting."""
    RUNNING = "running"


_PHASES: dict[str, State] = {
    JournalEvent.POWER_ON: State.BOOTING,
    JournalEvent.REBOOT: State.BOOTING,
    JournalEvent.MAINTENANCE: State.MAINTENANCE,
    JournalEvent.INSTALL: State.INSTALLING,
    JournalEvent.RUNNING: State.JOINING,
    JournalEvent.KUBELET_JOINED: State.RUNNING,
    JournalEvent.POWER_OFF: State.OFF,
    JournalEvent.NOTHING_TO_BOOT: State.OFF,
    JournalEvent.DELETED: State.OFF,
}


@dataclass(frozen=True)
class Software:
    """What a machine runs. A version is "" until the journal names it."""

    is_member: bool = False
    talos: str = ""
    kubelet: str = ""


class MachineHistory:
    """One machine's state, and what has happened to it since ``restart`` was last called."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.software = Software()
        self._phase = State.OFF
        self._is_cordoned = self._is_drained = self._is_upgrading = self._is_restarting = False
        self._has_run = False  # since the last installation or reset; the boots before that are not reboots
        self.restart()

    def restart(self) -> None:
        """Forget the steps so far, and keep the state."""
        self.before = self.software
        self.states = [(0.0, self.state)]
        self.steps: list[str] = []
        self.problems: list[str] = []
        self.reboots = 0
        self.has_left = self.has_new_image = False
        self._configured_at = self._busy_from = self._busy_until = math.inf
        self._is_rebooting = False

    @property
    def state(self) -> State:
        if self._phase is not State.RUNNING:
            return self._phase
        if self._is_upgrading:
            return State.INSTALLING
        if self._is_cordoned:
            return State.CORDONED
        return State.RESTARTING if self._is_restarting else State.RUNNING

    @property
    def is_busy(self) -> bool:
        return self.state not in (State.RUNNING, State.OFF, State.MAINTENANCE) or (
            self.state is State.MAINTENANCE and self.software.is_member
        )

    @property
    def is_spare(self) -> bool:
        """Whether the machine is no node and waits for a config, like one that the lab has added for a preview."""
        return not self.software.is_member and self.state in (State.OFF, State.BOOTING, State.MAINTENANCE)

    @property
    def turn(self) -> tuple[float, float]:
        """When the machine was first out of service and when it was back, or else when it was first configured."""
        if self._busy_from == math.inf:
            return self._configured_at, self._configured_at
        return self._busy_from, self._busy_until

    def describe(self) -> str:
        """Return the steps as text. A repeated step is named once, with its count."""
        return ", ".join(step if count == 1 else f"{step} ({count}x)" for step, count in Counter(self.steps).items())

    def observe(self, entry: Entry) -> None:
        event, at = entry["event"], float(entry["at"])
        self._track_cordon(event)
        self._track_power(event)
        self._track_services(entry)
        self._track_software(entry)
        if template := _STEPS.get(event):
            self.steps.append(template.format_map(defaultdict(str, entry)))
        elif template := PROBLEMS.get(event):
            self.problems.append(template.format_map(defaultdict(str, entry)))
            self.steps.append(self.problems[-1])
        self._phase = _PHASES.get(event, self._phase)
        if self.state is not self.states[-1][1]:
            self.states.append((at, self.state))
            if self.is_busy:
                self._busy_from = min(self._busy_from, at)
            elif self._busy_from <= at:
                self._busy_until = min(self._busy_until, at)

    def _track_cordon(self, event: str) -> None:
        if event in (JournalEvent.NODE_CORDONED, JournalEvent.CORDONED) and not self._is_cordoned:
            self._is_cordoned = True
            if self._phase is State.JOINING and self.steps[-1:] == [REBOOTED]:  # a kubelet can notice it this late
                self._is_drained = True
                self.steps.insert(-1, DRAINED)
        elif event in _ENDS_DRAIN and self._is_cordoned and not self._is_drained:
            self._is_drained = True
            self.steps.append(DRAINED)
        if event in (
            JournalEvent.NODE_UNCORDONED,
            JournalEvent.UNCORDONED,
            JournalEvent.WIPED,
            JournalEvent.MAINTENANCE,
            JournalEvent.DELETED,
        ):
            self._is_cordoned = self._is_drained = False

    def _track_power(self, event: str) -> None:
        if event in (JournalEvent.REBOOT, JournalEvent.POWER_ON) and self._has_run:
            self.reboots += 1
            self._is_rebooting = True
        elif event == JournalEvent.BOOT and self._is_rebooting:
            self._is_rebooting = False
            self.steps.append(REBOOTED)
        elif event == JournalEvent.POWER_OFF and self._phase is not State.OFF:
            self.steps.append("powered off")
        elif event in (JournalEvent.RUNNING, JournalEvent.WIPED, JournalEvent.DELETED):
            self._has_run = event == JournalEvent.RUNNING

    def _track_services(self, entry: Entry) -> None:
        match entry["event"]:
            case JournalEvent.CONFIGURATION:
                self._configured_at = min(self._configured_at, float(entry["at"]))
                self.steps.append("config staged" if entry.get("mode") == "STAGED" else CONFIGURED)
            case JournalEvent.INSTALLER_STARTED:
                self._is_upgrading = True
            case JournalEvent.INSTALLED | JournalEvent.INSTALLER_FAILED:
                self._is_upgrading = False
            case JournalEvent.APISERVER_RESTART:
                self._is_restarting = True
            case JournalEvent.APISERVER_UP if self._is_restarting:
                self._is_restarting = False
                self.steps.append("API server restarted")
            case JournalEvent.REBOOT | JournalEvent.POWER_OFF:
                self._is_upgrading = self._is_restarting = False
            case JournalEvent.KUBELET_JOINED if self._phase is not State.RUNNING:
                self.steps.append("joined Kubernetes")
            case JournalEvent.KUBELET_JOINED:
                is_new = entry.get("version", "") != self.software.kubelet
                self.steps.append(f"kubelet {entry['version']}" if is_new else "kubelet restarted")

    def _track_software(self, entry: Entry) -> None:
        match entry["event"]:
            case JournalEvent.CONFIGURATION | JournalEvent.RUNNING:
                self.software = replace(self.software, is_member=True)
            case JournalEvent.KUBELET_JOINED:
                self.software = replace(self.software, is_member=True, kubelet=entry.get("version", ""))
            case JournalEvent.BOOT:
                self.software = replace(self.software, talos=entry.get("version", ""))
            case JournalEvent.INSTALLED if entry.get("beside"):
                self.has_new_image = True
            case JournalEvent.RESET | JournalEvent.DELETED:
                self.software, self.has_left = replace(self.software, is_member=False), True


@dataclass(frozen=True)
class Quorum:
    """How many of etcd's voters are up."""

    up: int
    voters: int

    @property
    def spare(self) -> int:
        """How many more voters may fail. It is negative if the quorum is lost."""
        return self.up - (self.voters // 2 + 1)

    @override
    def __str__(self) -> str:
        return f"{self.up} of {plural(self.voters, 'voter')}"


class EtcdTracker:
    """Tracks the etcd voters and which of them are up."""

    def __init__(self) -> None:
        self._voting: set[str] = set()
        self._up: set[str] = set()
        self._has_started = False

    def observe(self, entry: Entry) -> Quorum | None:
        """Return the quorum after an entry, or None until etcd first has one."""
        machine = entry["machine"]
        match entry["event"]:
            case JournalEvent.ETCD_BOOTSTRAP | JournalEvent.ETCD_VOTING:
                self._voting.add(machine)
            case JournalEvent.ETCD_RESTORED:
                self._voting = {machine}
            case JournalEvent.ETCD_LEFT:
                self._voting.discard(entry["member"])
            case JournalEvent.ETCD_UP:
                self._up.add(machine)
            case JournalEvent.ETCD_DOWN:
                self._up.discard(machine)
        quorum = Quorum(len(self._voting & self._up), len(self._voting))
        self._has_started = self._has_started or quorum.spare >= 0
        return quorum if self._has_started else None


class ApiTracker:
    """Tracks the running API servers and the holder of each VIP."""

    def __init__(self) -> None:
        self._serving: set[str] = set()
        self._holders: dict[str, str] = {}  # by VIP; "" while no machine holds it
        self._has_started = False

    def observe(self, entry: Entry, quorum: Quorum | None) -> bool | None:
        """Return whether the cluster's endpoint serves after an entry, or None until it first does."""
        machine, event = entry["machine"], entry["event"]
        if event == JournalEvent.APISERVER_UP:
            self._serving.add(machine)
        elif event in _API_SERVER_STOPS:
            self._serving.discard(machine)
        elif event == JournalEvent.VIP_TAKEN:
            # A new VIP replaces a released one of the same address family.
            self._holders = {
                vip: holder for vip, holder in self._holders.items() if holder or (":" in vip) != (":" in entry["ip"])
            }
            self._holders[entry["ip"]] = machine
        elif event == JournalEvent.VIP_RELEASED and machine == self._holders.get(entry["ip"]):
            self._holders[entry["ip"]] = ""
        has_quorum = quorum is not None and quorum.spare >= 0
        is_available = has_quorum and bool(self._serving) and self._serving.issuperset(self._holders.values())
        self._has_started = self._has_started or is_available
        return is_available if self._has_started else None


@dataclass(frozen=True)
class Gap:
    """A time without the Kubernetes API, in simulated seconds. If ``is_open``, the API has not come back."""

    start: float
    end: float
    is_open: bool = False

    @property
    def seconds(self) -> float:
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
