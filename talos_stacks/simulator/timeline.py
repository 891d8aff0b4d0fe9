"""The journal as a timeline: what each machine did, whether etcd had its majority, and whether the API answered."""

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
"""What a machine is in after an event."""
_MARKS = {
    "configuration": ("configured", "configured"),
    "etcd-bootstrap": ("voting", "votes in etcd"),
    "etcd-restored": ("voting", "votes in etcd"),
    "etcd-voting": ("voting", "votes in etcd"),
    "kubelet-joined": ("ready", "ready in Kubernetes"),
}
_TAIL = 15.0
"""Seconds for which the last state is drawn."""
_DOWN = frozenset({"reboot", "power-off", "deleted", "etcd-down", "wiped", "apiserver-restart"})
"""Events after which the API server of a machine does not answer."""


@dataclass
class _Track:
    """Spans of one lane, one after the other."""

    spans: list[Span] = field(default_factory=list)
    since: float = 0.0
    state: str = ""
    says: str = ""

    def turn(self, at: float, state: str, says: str) -> None:
        """End what was, unless it goes on."""
        if (state, says) == (self.state, self.says):
            return
        if self.state and at > self.since:
            self.spans.append(Span(self.since, at, self.state, self.says))
        self.since, self.state, self.says = at, state, says


def lanes(entries: Sequence[Entry]) -> tuple[Lane, ...]:
    """Return a lane for etcd, one for the API, and one for each machine, up to the last thing that happened."""
    told = [entry for entry in entries if entry["event"] != "call"]
    if not told:
        return ()
    end = float(told[-1]["at"]) + _TAIL
    names = dict.fromkeys(entry["machine"] for entry in told if entry["event"] == "registered")
    together = (_lane("etcd", told, end, _Etcd().see), _lane("Kubernetes API", told, end, _Api().see))
    machines = (_machine(name, [entry for entry in told if entry["machine"] == name], end) for name in names)
    return (*(lane for lane in together if lane.spans), *machines)


def _lane(name: str, entries: Iterable[Entry], end: float, see: Callable[[Entry], tuple[str, str]]) -> Lane:
    track = _Track()
    for entry in entries:
        track.turn(float(entry["at"]), *see(entry))
    track.turn(end, "", "")
    return Lane(name, tuple(track.spans))


def _machine(name: str, entries: Sequence[Entry], end: float) -> Lane:
    marks = []
    for entry in entries:
        if entry["event"] == "fault":
            marks.append(Mark(float(entry["at"]), "fault", f"{entry['fault']} {'on' if entry['on'] else 'off'}"))
        elif entry["event"] in _MARKS:
            marks.append(Mark(float(entry["at"]), *_MARKS[entry["event"]]))
    state = before = ""

    def see(entry: Entry) -> tuple[str, str]:
        nonlocal state, before
        if entry["event"] == "install":
            before = state
        # An upgrade is installed beside what runs.
        state = before if entry["event"] == "installed" and before == "running" else _STATES.get(entry["event"], state)
        return state, state

    return Lane(name, _lane(name, entries, end, see).spans, tuple(marks))


class _Etcd:
    """Who votes, and who of them is up."""

    def __init__(self) -> None:
        self._voting: set[str] = set()
        self._up: set[str] = set()
        self._began = False

    def see(self, entry: Entry) -> tuple[str, str]:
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
        self._began = self._began or up >= majority
        if not self._began:
            return "", ""
        state = "lost" if up < majority else "thin" if up == majority < total else "running"
        return state, f"{up} of {total} vote"


class _Api:
    """Which API servers answer, and who holds the VIP where there is one."""

    def __init__(self) -> None:
        self._serving: set[str] = set()
        self._holders: dict[str, str] = {}  # by VIP; empty while nobody has it
        self._began = False

    def see(self, entry: Entry) -> tuple[str, str]:
        machine, event = entry["machine"], entry["event"]
        if event == "apiserver-up":
            self._serving.add(machine)
        elif event in _DOWN:
            self._serving.discard(machine)
        if event == "vip-taken":
            self._holders[entry["ip"]] = machine
        elif event == "vip-released" and machine == self._holders.get(entry["ip"]):
            self._holders[entry["ip"]] = ""
        answers = bool(self._serving) and all(holder in self._serving for holder in self._holders.values())
        self._began = self._began or answers
        if not self._began:
            return "", ""
        return ("running", "answers") if answers else ("lost", "no answer")
