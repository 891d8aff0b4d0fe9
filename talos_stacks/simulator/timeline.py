"""Turn the journal into a timeline of machine states, etcd quorum and Kubernetes API availability."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from talos_stacks.cli.html_report import Lane, Mark, Span
from talos_stacks.simulator.journal import Entry

_STATES = {
    "power-on": "booting",
    "boot": "booting",
    "reboot": "booting",
    "maintenance": "maintenance",
    "install": "installing",
    "running": "running",
    "power-off": "off",
    "deleted": "off",
}
"""A machine's state after each event."""
_MARKS = {
    "configuration": ("configured", "configured"),
    "etcd-bootstrap": ("voting", "etcd voter"),
    "etcd-restored": ("voting", "etcd voter"),
    "etcd-voting": ("voting", "etcd voter"),
    "kubelet-joined": ("ready", "ready in Kubernetes"),
}
_TAIL = 15.0
"""How long the last state is drawn, in simulated seconds."""
_DOWN = frozenset({"reboot", "power-off", "deleted", "etcd-down", "wiped", "apiserver-restart"})
"""The events that stop a machine's API server."""


@dataclass
class _Track:
    """Collects the consecutive spans of one lane."""

    spans: list[Span] = field(default_factory=list)
    since: float = 0.0
    state: str = ""
    label: str = ""

    def transition(self, at: float, state: str, label: str) -> None:
        """End the current span and start a new one, unless nothing has changed."""
        if (state, label) == (self.state, self.label):
            return
        if self.state and at > self.since:
            self.spans.append(Span(self.since, at, self.state, self.label))
        self.since, self.state, self.label = at, state, label


def build_lanes(entries: Sequence[Entry]) -> tuple[Lane, ...]:
    """Return the lanes for etcd, the Kubernetes API and each machine, up to the last event."""
    events = [entry for entry in entries if entry["event"] != "call"]
    if not events:
        return ()
    end = float(events[-1]["at"]) + _TAIL
    names = dict.fromkeys(entry["machine"] for entry in events if entry["event"] == "registered")
    cluster_lanes = (
        _lane("etcd", events, end, _EtcdTracker().observe),
        _lane("Kubernetes API", events, end, _ApiTracker().observe),
    )
    machines = (_machine_lane(name, [entry for entry in events if entry["machine"] == name], end) for name in names)
    return (*(lane for lane in cluster_lanes if lane.spans), *machines)


def _lane(name: str, entries: Iterable[Entry], end: float, observe: Callable[[Entry], tuple[str, str]]) -> Lane:
    track = _Track()
    for entry in entries:
        track.transition(float(entry["at"]), *observe(entry))
    track.transition(end, "", "")
    return Lane(name, tuple(track.spans))


def _machine_lane(name: str, entries: Sequence[Entry], end: float) -> Lane:
    marks = []
    for entry in entries:
        if entry["event"] == "fault":
            marks.append(Mark(float(entry["at"]), "fault", f"{entry['fault']} {'on' if entry['on'] else 'off'}"))
        elif entry["event"] in _MARKS:
            marks.append(Mark(float(entry["at"]), *_MARKS[entry["event"]]))
    state = before = ""

    def observe(entry: Entry) -> tuple[str, str]:
        nonlocal state, before
        if entry["event"] == "install":
            before = state
        # An upgrade installs while the machine keeps running.
        state = before if entry["event"] == "installed" and before == "running" else _STATES.get(entry["event"], state)
        return state, state

    return Lane(name, _lane(name, entries, end, observe).spans, tuple(marks))


class _EtcdTracker:
    """Tracks the etcd voters and which of them are up."""

    def __init__(self) -> None:
        self._voting: set[str] = set()
        self._up: set[str] = set()
        self._has_started = False

    def observe(self, entry: Entry) -> tuple[str, str]:
        machine = entry["machine"]
        match entry["event"]:
            case "etcd-bootstrap" | "etcd-voting":
                self._voting.add(machine)
            case "etcd-restored":
                self._voting = {machine}
            case "etcd-left":
                self._voting.discard(entry["member"])
            case "etcd-up":
                self._up.add(machine)
            case "etcd-down":
                self._up.discard(machine)
        total, up = len(self._voting), len(self._voting & self._up)
        majority = total // 2 + 1
        self._has_started = self._has_started or up >= majority
        if not self._has_started:
            return "", ""
        state = "lost" if up < majority else "thin" if up == majority < total else "running"
        return state, f"{up} of {total} voters"


class _ApiTracker:
    """Tracks the running API servers and the holder of each VIP."""

    def __init__(self) -> None:
        self._serving: set[str] = set()
        self._holders: dict[str, str] = {}  # by VIP; "" while no machine holds it
        self._has_started = False

    def observe(self, entry: Entry) -> tuple[str, str]:
        machine, event = entry["machine"], entry["event"]
        if event == "apiserver-up":
            self._serving.add(machine)
        elif event in _DOWN:
            self._serving.discard(machine)
        if event == "vip-taken":
            self._holders[entry["ip"]] = machine
        elif event == "vip-released" and machine == self._holders.get(entry["ip"]):
            self._holders[entry["ip"]] = ""
        is_available = bool(self._serving) and all(holder in self._serving for holder in self._holders.values())
        self._has_started = self._has_started or is_available
        if not self._has_started:
            return "", ""
        return ("running", "available") if is_available else ("lost", "unavailable")
