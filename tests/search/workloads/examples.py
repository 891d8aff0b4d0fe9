"""Scenarios that have once broken a promise, or that show a broken rule."""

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

EXAMPLES = {
    "correction-in-a-batch": Scenario(
        workers=4,
        at_once=2,
        workloads=(
            Workload("web", replicas=3, avoids=("w2",)),
            Workload("cni", "DaemonSet"),
            Workload("db", replicas=1, avoids=("w1", "w3", "w4")),
        ),
        kind=Kind.REBOOT,
        fault=Fault(Effect.LOST_LABEL, ("web",), _NODES),
        attempts=(Attempt(Reaction.WRONG, Kind.CONFIG, skips=("w2",)), Attempt(Reaction.FIX)),
    ),
    "healthy-node-of-a-batch": Scenario(
        workers=4,
        at_once=2,
        workloads=(
            Workload("web", replicas=3, avoids=("w2",), has_budget=True),
            Workload("cni", "DaemonSet"),
            Workload("db", replicas=1, avoids=("w1", "w3", "w4")),
        ),
        kind=Kind.REBOOT,
        fault=Fault(Effect.CRASH, ("web",), ("w3",)),
        attempts=(Attempt(Reaction.REPEAT), Attempt(Reaction.REPEAT), Attempt(Reaction.RIGHT, Kind.UPGRADE)),
    ),
    "scale-event": Scenario(
        workers=4,
        at_once=1,
        workloads=(Workload("web", avoids=("w3", "w4")),),
        kind=Kind.UPGRADE,
        fault=Fault(Effect.CRASH, ("web",), _NODES, delay=2.5),
        attempts=(Attempt(Reaction.REVERT),),
        event=Event(Incident.SCALE_UP, "web", step=3),
    ),
    "node-without-ready-pods": Scenario(
        workers=3,
        at_once=1,
        workloads=(Workload("web", replicas=3),),
        kind=Kind.REBOOT,
        fault=Fault(Effect.NO_RUNTIME, ("web",), _NODES),
        attempts=(Attempt(Reaction.REPEAT), Attempt(Reaction.WRONG, Kind.UPGRADE), Attempt(Reaction.FIX)),
    ),
    "budget-before-a-revert": Scenario(
        workers=2,
        at_once=1,
        workloads=(Workload("web", has_budget=True),),
        kind=Kind.UPGRADE,
        fault=Fault(Effect.UNSCHEDULABLE, ("web",), ("w2",)),
        attempts=(Attempt(Reaction.REVERT),),
    ),
    "budget-that-protects-crashing-pods": Scenario(
        workers=2,
        at_once=1,
        workloads=(Workload("web", has_budget=True),),
        kind=Kind.UPGRADE,
        fault=Fault(Effect.CRASH, ("web",), _NODES, delay=2.5),
        attempts=(Attempt(Reaction.REVERT),),
    ),
    "crash-while-another-node-dies": Scenario(
        workers=4,
        at_once=2,
        workloads=(Workload("web", avoids=("w3", "w4")), Workload("team", replicas=4, one_per_node=False)),
        kind=Kind.CONFIG,
        fault=Fault(Effect.CRASH, ("web",), _NODES, delay=2.5),
        attempts=(Attempt(Reaction.CONTINUE),),
        event=Event(Incident.DEATH, "w4", step=3),
    ),
    "slow-rolling-update": Scenario(
        workers=2,
        at_once=1,
        workloads=(Workload("team", replicas=6, one_per_node=False),),
        kind=Kind.UPGRADE,
        fault=None,
        event=Event(Incident.ROLLING_UPDATE, "team", step=1),
    ),
    "crash-at-the-first-eviction-of-a-batch": Scenario(
        workers=5,
        at_once=3,
        workloads=(Workload("db", one_per_node=False),),
        kind=Kind.UPGRADE,
        fault=Fault(Effect.NEW_PODS_CRASH, ("db",), node_names(3)),
        attempts=(Attempt(Reaction.REVERT),),
        uses_control_plane=True,
    ),
}
