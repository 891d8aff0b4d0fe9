"""Draw a scenario."""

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


def draw(dice):
    workers = dice.choice([2, 2, 3, 3, 4, 4])
    at_once = dice.choice([1, 1, 1, 2, 2, 3])
    names = ("db", "web", "queue")[: dice.randint(1, 3)]
    workloads = tuple(_draw_workload(dice, name, workers, at_once) for name in names)
    kind = dice.choice([Kind.UPGRADE, Kind.UPGRADE, Kind.CONFIG, Kind.LIVE_CONFIG, Kind.REBOOT])
    fault = _draw_fault(dice, names, node_names(workers)) if dice.random() < 0.85 else None
    return Scenario(
        workers=workers,
        at_once=at_once,
        workloads=workloads,
        kind=kind,
        fault=fault,
        attempts=_draw_attempts(dice, kind, workers),
        event=_draw_event(dice, workloads, workers, fault) if dice.random() < 0.4 or not fault else None,
        uses_control_plane=dice.random() < 0.2,
        start_seconds=dice.choice([0.0, 0.0, 0.3]),
        is_reboot_noticed=dice.random() < 0.7,
    )


def _draw_workload(dice, name, workers, at_once):
    kind = dice.choice(["Deployment", "Deployment", "Deployment", "StatefulSet", "DaemonSet", "DaemonSet", "Database"])
    one_per_node = dice.random() < 0.5
    avoids = (f"w{dice.randint(1, workers)}",) if workers > 2 and dice.random() < 0.3 else ()
    replicas = dice.randint(1, workers - len(avoids)) if one_per_node else dice.choice([1, 2, 2, 2, 3, 3, 4, 4, 12])
    # Several pods on one node, or a large batch, can use up a budget although nothing is broken.
    may_have_budget = one_per_node and at_once < 3 and kind != "DaemonSet"
    return Workload(
        name=name,
        kind=kind,
        replicas=replicas,
        one_per_node=one_per_node,
        min_ready_seconds=dice.choice([0, 0, 0, 0, 1]) if kind != "Database" else 0,
        avoids=avoids,
        has_budget=may_have_budget and dice.random() < 0.4,
    )


def _draw_fault(dice, workloads, nodes):
    return Fault(
        effect=dice.choice([Effect.CRASH, *Effect]),
        workloads=_some(dice, workloads),
        nodes=dice.choice([nodes, _some(dice, nodes)]),
        delay=dice.choice([0.0, 0.0, 0.4, 0.9, 1.7, 2.5, 4.5]),
    )


def _draw_attempts(dice, kind, workers):
    def correction(reaction):
        same = [] if kind is Kind.REBOOT else [kind] * 2
        other = dice.choice([*same, Kind.UPGRADE, Kind.CONFIG, Kind.LIVE_CONFIG])
        is_partial = reaction is Reaction.WRONG and other is not kind and dice.random() < 0.4
        return Attempt(reaction, other, skips=(dice.choice(node_names(workers)),) if is_partial else ())

    def useless():
        return dice.choice([Attempt(Reaction.REPEAT), Attempt(Reaction.CONTINUE), *[correction(Reaction.WRONG)] * 2])

    reverts = [] if kind is Kind.REBOOT else [Attempt(Reaction.REVERT)] * 2
    last = dice.choice([*reverts, Attempt(Reaction.FIX), correction(Reaction.RIGHT)])
    return (*(useless() for _ in range(dice.choice([0, 0, 1, 1, 2]))), last)


def _draw_event(dice, workloads, workers, fault):
    scalable = [item for item in workloads if item.kind != "DaemonSet"]
    # A pod that finds no node, or that a team replaces, rightly uses up a budget.
    unprotected = [item for item in scalable if not item.has_budget]
    hit = [item.name for item in workloads if fault and fault.effect is Effect.NO_RUNTIME]
    hit += fault.workloads if fault else ()
    targets = {
        Incident.SCALE_UP: [item.name for item in unprotected],
        Incident.SCALE_DOWN: [item.name for item in scalable if item.replicas > 1],
        Incident.ROLLING_UPDATE: [
            item.name for item in unprotected if item.kind == "Deployment" and item.name not in hit
        ],
        Incident.DEATH: node_names(workers)[1:],
        Incident.HELD_DEATH: node_names(workers)[1:],
    }
    incident = dice.choice([incident for incident, names in targets.items() if names])
    return Event(incident, dice.choice(targets[incident]), dice.randint(1, workers))


def _some(dice, names):
    return tuple(sorted(dice.sample(names, dice.randint(1, len(names)))))
