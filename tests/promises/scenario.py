"""Draw a cluster, a change, a fault and the user's reaction from a seed."""

import random
from dataclasses import dataclass
from enum import StrEnum

BOOT_SECONDS = 1.0
TIMEOUT = 4.0
"""Seconds for each wait of the check. All times are short, because polls cost CPU time."""


class Kind(StrEnum):
    UPGRADE = "upgrade"
    LIVE_CONFIG = "config without a reboot"
    REBOOT = "reboot"


class Effect(StrEnum):
    CRASH = "pods crash"
    NEW_PODS_CRASH = "new pods crash"
    UNSCHEDULABLE = "no pod is scheduled"


class Reaction(StrEnum):
    REPEAT = "repeat"
    REVERT = "revert"
    FIX = "fix the cause and repeat"


@dataclass(frozen=True)
class Workload:
    name: str
    kind: str
    replicas: int
    one_per_node: bool
    min_ready_seconds: int = 0


@dataclass(frozen=True)
class Fault:
    """What the change does to some workloads on some nodes, after ``delay`` seconds."""

    effect: Effect
    workloads: frozenset[str]
    nodes: frozenset[str]
    delay: float


@dataclass(frozen=True)
class Scenario:
    workers: int
    at_once: int
    uses_control_plane: bool
    workloads: tuple[Workload, ...]
    start_seconds: float
    kind: Kind
    fault: Fault | None
    reactions: tuple[Reaction, ...]
    """What the user does after each update that fails."""


def draw(seed):
    dice = random.Random(seed)
    workers = dice.choice([2, 2, 3, 3, 4, 5])
    uses_control_plane = dice.random() < 0.2
    workloads = tuple(_draw_workload(dice, name, workers) for name in ("db", "web", "queue")[: dice.randint(1, 3)])
    kind = dice.choice([Kind.UPGRADE, Kind.UPGRADE, Kind.UPGRADE, Kind.LIVE_CONFIG, Kind.REBOOT])
    nodes = ["cp1", *(f"w{number + 1}" for number in range(workers))]
    fault = Fault(
        effect=dice.choice([Effect.CRASH, Effect.CRASH, Effect.NEW_PODS_CRASH, Effect.UNSCHEDULABLE]),
        workloads=_some(dice, [workload.name for workload in workloads]),
        nodes=dice.choice([frozenset(nodes), _some(dice, nodes)]),
        delay=dice.choice([0.0, 0.0, 0.4, 0.9, 1.7, 3.1]),
    )
    reactions = [Reaction.REPEAT] * dice.choice([0, 0, 1])
    reactions.append(Reaction.FIX if kind is Kind.REBOOT else dice.choice([Reaction.REVERT] * 3 + [Reaction.FIX]))
    return Scenario(
        workers=workers,
        at_once=dice.choice([1, 1, 2, 3]),
        uses_control_plane=uses_control_plane,
        workloads=workloads,
        start_seconds=dice.choice([0.0, 0.0, 0.3]),
        kind=kind,
        fault=fault if dice.random() < 0.85 else None,
        reactions=tuple(reactions),
    )


def _draw_workload(dice, name, workers):
    kind = dice.choice(["Deployment", "Deployment", "StatefulSet", "DaemonSet", "DaemonSet", "Database"])
    one_per_node = dice.random() < 0.3
    replicas = dice.randint(1, workers) if one_per_node else dice.choice([1, 2, 2, 2, 3, 3, 4, 4, 4, 12])
    min_ready_seconds = dice.choice([0, 0, 0, 0, 1]) if kind != "Database" else 0
    return Workload(name, kind, replicas, one_per_node, min_ready_seconds)


def _some(dice, names):
    return frozenset(dice.sample(names, dice.randint(1, len(names))))
