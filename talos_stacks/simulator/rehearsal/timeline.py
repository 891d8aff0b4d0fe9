"""Turn a history into the lanes of the report's timeline: etcd, the Kubernetes API, storage and each machine."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise

from talos_stacks.cli.output.html_report import Lane, Mark, Span
from talos_stacks.simulator.journal import Entry, JournalEvent
from talos_stacks.simulator.rehearsal.narrative import format_gap
from talos_stacks.simulator.rehearsal.replay import History, MachineHistory, Quorum
from talos_stacks.simulator.rehearsal.replay.machine import CREATED, PROBLEMS

_MARKS: dict[str, tuple[str, str]] = {
    JournalEvent.CONFIGURATION: ("configured", "configured"),
    JournalEvent.ETCD_BOOTSTRAP: ("voting", "etcd voter"),
    JournalEvent.ETCD_RESTORED: ("voting", "etcd voter"),
    JournalEvent.ETCD_VOTING: ("voting", "etcd voter"),
    JournalEvent.KUBELET_JOINED: ("ready", "kubelet registered"),
    **{event: ("fault", text) for event, text in PROBLEMS.items()},
}
_MARGIN = 15.0
"""How long the first and the last state are drawn, in simulated seconds."""


def build_lanes(entries: Sequence[Entry], start: int = 0) -> tuple[Lane, ...]:
    """Return the lanes from the entry number ``start`` on. Machines are in the order in which they were changed.

    There are no lanes if no machine was changed.
    """
    history = History(entries, start)
    if not (changed := history.changed):
        return ()
    marks = defaultdict(list)
    for entry in history.events:
        if mark := _mark(entry):
            marks[entry["machine"]].append(mark)
    moments = [at for machine in changed for at, _ in machine.states[1:]]
    moments += [mark.at for machine_marks in marks.values() for mark in machine_marks]
    moments += [at for gap in history.gaps for at in (gap.start, gap.end)]
    moments += [at for at, _ in (*history.quorums[1:], *history.availability[1:])]
    moments += [float(entry["at"]) for entry in history.events if entry["event"] == JournalEvent.REDUNDANCY]
    if any(machine.is_busy for machine in changed) or not moments:
        moments.append(history.now)
    window = max(min(moments) - _MARGIN, 0.0), max(moments) + _MARGIN
    others = (machine for machine in history.machines.values() if machine not in changed)
    machines = (*changed, *(machine for machine in others if marks[machine.name] or not machine.is_spare))
    lanes = (
        _etcd_lane(history, window),
        _api_lane(history, window),
        _storage_lane(entries, window),
        *(_machine_lane(machine, marks[machine.name], window) for machine in machines),
    )
    return tuple(lane for lane in lanes if lane.spans)


def _mark(entry: Entry) -> Mark | None:
    at = float(entry["at"])
    if entry["event"] == JournalEvent.FAULT:
        return Mark(at, "fault", f"{entry['fault']} {'on' if entry['on'] else 'off'}")
    if entry["event"] not in _MARKS:
        return None
    state, label = _MARKS[entry["event"]]
    return Mark(at, state, label.format_map(defaultdict(str, entry)))


def _quorum_state(quorum: Quorum) -> str:
    return "lost" if quorum.spare < 0 else "thin" if quorum.up < quorum.voters else "running"


def _etcd_lane(history: History, window: tuple[float, float]) -> Lane:
    changes = [(at, _quorum_state(quorum), f"{quorum.up}/{quorum.voters}") for at, quorum in history.quorums]
    return Lane("etcd voters up", _spans(changes, window))


def _api_lane(history: History, window: tuple[float, float]) -> Lane:
    changes = [
        (at, "running", "available") if is_available else (at, "lost", "unavailable")
        for at, is_available in history.availability
    ]
    notes = tuple(Mark((gap.start + gap.end) / 2, "lost", format_gap(gap)) for gap in history.gaps)
    return Lane("Kubernetes API", _spans(changes, window), notes=notes)


def _storage_lane(entries: Sequence[Entry], window: tuple[float, float]) -> Lane:
    changes = []
    for entry in entries:
        if entry["event"] == JournalEvent.REDUNDANCY and entry["replicas"]:
            healthy, replicas = entry["healthy"], entry["replicas"]
            state = "running" if healthy == replicas else "thin" if healthy else "lost"
            changes.append((float(entry["at"]), state, f"{healthy}/{replicas}"))
    return Lane("healthy replicas", _spans(changes, window))


def _machine_lane(machine: MachineHistory, marks: Sequence[Mark], window: tuple[float, float]) -> Lane:
    states = machine.states[1:] if machine.steps[:1] == [CREATED] else machine.states
    changes = [(at, state.value, state.value) for at, state in states]
    return Lane(machine.name, _spans(changes, window), tuple(marks))


def _spans(changes: Sequence[tuple[float, str, str]], window: tuple[float, float]) -> tuple[Span, ...]:
    """Return the spans between changes of state and label, cut to the window."""

    def cut() -> Iterator[Span]:
        for (start, state, label), (end, *_) in pairwise([*changes, (window[1], "", "")]):
            yield Span(max(start, window[0]), min(end, window[1]), state, label)

    return tuple(span for span in cut() if span.end > span.start)
