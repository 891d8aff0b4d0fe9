"""Every combination of a few values of each dimension.

One product has all the orders of attempts, and another has the events. A single product would take days.
"""

from dataclasses import replace
from itertools import product

from tests.search.workloads.scenario import (
    Attempt,
    Effect,
    Event,
    Fault,
    Incident,
    Kind,
    Reaction,
    Scenario,
    Workload,
    node_names,
)

_NODES = node_names(4)
_CNI = Workload("cni", "DaemonSet")
_LAYOUTS = (
    (3, Workload("web", replicas=3), ()),
    (4, Workload("web", replicas=3, avoids=("w2",)), (_CNI, Workload("db", replicas=1, avoids=("w1", "w3", "w4")))),
)
"""The number of workers, the application, and the other workloads."""
_FAULTS = (
    Fault(Effect.NO_RUNTIME, ("web",), _NODES[1:]),
    Fault(Effect.CRASH, ("web",), ("w3",)),
    Fault(Effect.LOST_LABEL, ("web",), _NODES),
)
_LATE_CRASH = Fault(Effect.CRASH, ("web",), _NODES, delay=2.5)
_EVENTS = (
    (Incident.SCALE_UP, "web"),
    (Incident.SCALE_DOWN, "web"),
    (Incident.ROLLING_UPDATE, "team"),
    (Incident.DEATH, "w1"),
    (Incident.DEATH, "w4"),
    (Incident.HELD_DEATH, "w1"),
)


def whole_grid():
    return [*_with_attempts(), *_with_events()]


def _with_attempts():
    dimensions = product(_LAYOUTS, (False, True), (1, 2), (Kind.UPGRADE, Kind.REBOOT), _FAULTS)
    for (workers, application, others), has_budget, at_once, kind, fault in dimensions:
        workloads = (replace(application, has_budget=has_budget), *others)
        for attempts in _orders_of_attempts(kind, application):
            yield Scenario(workers, at_once, workloads, kind, fault, attempts)


def _orders_of_attempts(kind, application):
    """Up to two attempts that cannot help, and then one that can."""
    patch = Attempt(Reaction.WRONG, Kind.CONFIG, skips=application.avoids)
    useless = [Attempt(Reaction.REPEAT), Attempt(Reaction.WRONG, Kind.UPGRADE), patch]
    useful = [_undo(kind), Attempt(Reaction.RIGHT, Kind.UPGRADE), Attempt(Reaction.RIGHT, Kind.CONFIG)]
    return [attempts for count in range(3) for attempts in product(*[useless] * count, useful)]


def _with_events():
    workloads = (Workload("web", avoids=("w3", "w4")), Workload("team", replicas=4, one_per_node=False))
    for at_once, kind, fault, (incident, target), step in product((1, 2), Kind, (None, _LATE_CRASH), _EVENTS, (2, 3)):
        attempts = (Attempt(Reaction.CONTINUE), _undo(kind))
        yield Scenario(4, at_once, workloads, kind, fault, attempts, Event(incident, target, step))


def _undo(kind):
    return Attempt(Reaction.FIX if kind is Kind.REBOOT else Reaction.REVERT)
