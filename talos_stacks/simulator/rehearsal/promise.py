"""Compare the drains, reboots and erasures that a rollout plan has promised with those in the journal."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.findings import plural
from talos_stacks.simulator.journal import Entry, JournalEvent
from talos_stacks.simulator.rehearsal.replay import History, State
from talos_stacks.simulator.rehearsal.replay.machine import DRAINED

Promise = Sequence[Mapping[str, Any]]
"""The key ``plan`` of ``talos-stacks preview --output json``."""
_NOUNS = {"drains": "drain", "reboots": "reboot", "erases": "erasure"}


def broken_promises(
    plan: Promise,
    entries: Sequence[Entry],
    start: int,
    *,
    is_finished: bool,
    excused: Collection[str] = (),
    kills: int = 0,
) -> Iterator[str]:
    """Yield each difference since the entry number ``start``. An unfinished update may have done less, but not more.

    Only an erasure is unexplained for a node that had a fault, was not running at the start, or is ``excused``. After
    each of the ``kills``, one drain and one reboot may be repeated.
    """
    steps = {node["node"]: node["steps"] for node in plan}
    hostnames = {
        e["machine"]: e["hostname"] for e in entries if e["event"] == JournalEvent.CONFIGURATION and "hostname" in e
    }
    foreign = {entry["machine"] for entry in entries if entry.get("kubeadm")}
    outages, disturbed = _count_outages(entries, start), _with_faults(entries, start)
    # With a real API server, only the kubelet journals a cordon, and it may stop before it has seen one.
    sees_cordons = all("via" in entry for entry in entries if entry["event"] == JournalEvent.KUBELET_JOINED)
    spare = Counter(drains=kills, reboots=kills)
    for machine in History(entries, start).machines.values():
        name = hostnames[machine.name] if hostnames.get(machine.name) in steps else machine.name
        own = steps.get(name, ())
        kinds = {step["kind"] for step in own}
        if not machine.before.is_member or machine.name in foreign or kinds == {"join"}:
            continue
        seen = outages[machine.name] + Counter(drains=machine.steps.count(DRAINED))
        is_explained = machine.name in disturbed or name in excused or machine.states[0][1] is not State.RUNNING
        for key, noun in _NOUNS.items():
            planned = sum(step[key] for step in own)
            repeated = min(max(seen[key] - planned, 0), spare[key]) if planned else 0
            spare[key] -= repeated
            is_more = seen[key] - repeated > planned and (key == "erases" or not is_explained)
            is_fewer = seen[key] < planned and (sees_cordons or key != "drains")
            if is_more or (is_fewer and is_finished and not is_explained):
                yield f"{name} had {plural(seen[key], noun)}, but the plan has {planned}"


def _count_outages(entries: Sequence[Entry], start: int) -> Mapping[str, Counter[str]]:
    """Count a reboot once, however many boots it takes until the node runs again, and none within an erasure."""
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    running, installed = set[str](), set[str]()
    for entry in entries:
        name, event = entry["machine"], entry["event"]
        if event == JournalEvent.RUNNING:
            running.add(name)
            installed.add(name)
        elif event in (JournalEvent.RESET, JournalEvent.DELETED) and name in installed:
            running.discard(name)
            installed.remove(name)
            counts[name]["erases"] += entry["n"] >= start
        elif event in (JournalEvent.REBOOT, JournalEvent.POWER_ON) and name in running:
            running.remove(name)
            counts[name]["reboots"] += entry["n"] >= start
    return counts


def _with_faults(entries: Sequence[Entry], start: int) -> set[str]:
    """Return the machines on which a fault was active at any time since ``start``."""
    active = set[tuple[str, str]]()
    for entry in entries:
        if entry["event"] == JournalEvent.FAULT:
            if entry["on"]:
                active.add((entry["machine"], entry["fault"]))
            elif entry["n"] < start:
                active.discard((entry["machine"], entry["fault"]))
    return {machine for machine, _ in active}
