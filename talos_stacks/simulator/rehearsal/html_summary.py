"""Write the HTML report of a rehearsal: its result, figures, timeline, machine config changes and findings."""

import json
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

from talos_stacks.cli.output.html_report import Lane, Mark, Page, Span, grouped, html
from talos_stacks.findings import join_names
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.journal import Entry, JournalEvent
from talos_stacks.simulator.rehearsal import narrative
from talos_stacks.simulator.rehearsal.narrative import Kind, Outcome, Stage, format_gap
from talos_stacks.simulator.rehearsal.replay import CREATED, PROBLEMS, History, MachineHistory, Quorum
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stack import LabStack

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

_COMMIT = re.compile(r"^([0-9a-f]{7})[0-9a-f]{33,}$")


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


def report_path(stack: LabStack) -> Path:
    return stack.path.parent / "out" / f"rehearsal-{stack.name}.html"


@dataclass(frozen=True)
class CommandResult:
    """The JSON output of a talos-stacks command, or None and the first line of its error."""

    value: Any
    error: str = ""


@dataclass(frozen=True)
class RehearsalInputs:
    """The topology and the config diff, captured when the rehearsal starts, because the files may change later."""

    revision: str
    drawing: Future[CommandResult]
    diff: Future[CommandResult] | None

    @classmethod
    def of(cls, stack: LabStack, revision: str) -> RehearsalInputs:
        """Start ``talos-stacks draw``, and ``diff`` if there is a revision. Both read the files immediately."""
        executor = ThreadPoolExecutor()
        drawing = executor.submit(_run_command, stack, "draw", *stack.program_options)
        comparison = ("diff", "--from-rev", revision, *stack.program_options)
        diff = executor.submit(_run_command, stack, *comparison) if revision else None
        executor.shutdown(wait=False)
        return cls(revision, drawing, diff)


def write(run: Run, stack: LabStack, inputs: RehearsalInputs, outcome: Outcome) -> Path | None:
    """Write the report and return its path. A stack with only a foundation has a report only if it failed."""
    topology, failure = inputs.drawing.result().value, outcome.failure
    if not topology and not failure:
        return None
    entries = journal.read(run.journal)
    history, status = History(entries, outcome.change_start), _read_status(run)
    violations = [_format_violation(entry) for entry in history.events if entry["event"] == JournalEvent.VIOLATION]
    has_figures = narrative.has_figures(outcome, history)
    figures = narrative.figures(history) if has_figures else ()
    speed = float(run.settings().get("speed") or 1)
    page = Page(
        about=f"Rehearsed on simulated machines in {outcome.seconds:.0f} s, {datetime.now(UTC):%Y-%m-%d %H:%M} UTC",
        is_well=not failure,
        needs_caution=outcome.kind is Kind.CREATION or any(figure.tone == "bad" for figure in figures),
        verdict=_verdict(outcome),
        erasures=outcome.erasures,
        summary=narrative.headline(outcome, history),
        cause=failure.cause if failure and failure.cause != narrative.INTERRUPTED else "",
        next_step=failure.next_step if failure else "",
        figures=figures,
        order=[{machine.name: _steps(machine) for machine in batch} for batch in history.order] if has_figures else (),
        cluster=topology[0] if topology else {"name": stack.name},
        states={machine["name"]: machine["stage"] for machine in status["machines"]},
        findings=(*violations, *_format_faults(status["faults"]), *outcome.warnings),
        lanes=build_lanes(entries, outcome.change_start),
        unit=f"Simulated time, {speed:g} times as fast as real time. Pulumi, etcd and VIP elections run in real time,"
        " so they look slower than they are.",
    )
    path = report_path(stack)
    path.parent.mkdir(exist_ok=True)
    path.write_text(html(_with_changes(page, inputs)), encoding="utf-8", errors="replace")
    return path


def _verdict(outcome: Outcome) -> str:
    if outcome.failure and outcome.failure.stage is Stage.SIMULATOR:
        return "simulator failed"
    if outcome.failure:
        return "interrupted" if outcome.failure.cause == narrative.INTERRUPTED else "failed"
    return "change rehearsed" if outcome.kind is Kind.CHANGE else "no change rehearsed"


def _steps(machine: MachineHistory) -> str:
    return ", ".join(filter(None, [machine.describe(), f"still {machine.state}" if machine.is_busy else ""]))


def _read_status(run: Run) -> Mapping[str, Any]:
    """Return the lab's status. A lab that has stopped has no machines."""
    try:
        return control.status(at=run.socket)
    except control.ControlError:
        return {"machines": [], "faults": {}}


def _with_changes(page: Page, inputs: RehearsalInputs) -> Page:
    if inputs.diff is None:
        return page
    compared, revision = inputs.diff.result(), _COMMIT.sub(r"\1", inputs.revision)
    if not compared.value:
        return replace(page, not_compared=f"The comparison with {revision} failed: {compared.error}")
    title = f"Machine configurations, compared with those of {revision}"
    return replace(page, changes=grouped(compared.value["nodes"]), compared=title)


def _run_command(stack: LabStack, *command: str) -> CommandResult:
    result = subprocess.run(
        stack.command(*command, "--output", "json"), capture_output=True, encoding="utf-8", check=False
    )
    try:
        return CommandResult(json.loads(result.stdout))
    except ValueError:
        error = result.stderr.rpartition("error: ")[2].partition("\n")[0]
        return CommandResult(None, error or f"`talos-stacks {command[0]}` exited with {result.returncode}")


def _format_violation(entry: Mapping[str, Any]) -> str:
    detail = {key: value for key, value in entry.items() if key not in ("n", "at", "event", "machine", "invariant")}
    text = ", ".join(f"{key} {value}" for key, value in detail.items())
    return f"{entry['machine']}: {entry['invariant']}{f' ({text})' if text else ''}"


def _format_faults(faults: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    for machine, active in faults.items():
        if active:
            yield f"{machine}: injected {'fault' if len(active) == 1 else 'faults'} {join_names(active)}"
