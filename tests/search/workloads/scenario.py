"""A cluster, a change, a fault, an event and the user's further attempts."""

from dataclasses import dataclass
from enum import StrEnum

BOOT_SECONDS = 1.0
TIMEOUT = 4.0
"""Seconds for each wait of the check. All times are short, because polls cost CPU time."""


class Kind(StrEnum):
    UPGRADE = "upgrade"
    CONFIG = "config"
    LIVE_CONFIG = "live config"
    REBOOT = "reboot"


class Effect(StrEnum):
    CRASH = "pods crash"
    NEW_PODS_CRASH = "new pods crash"
    UNSCHEDULABLE = "no pod is scheduled"
    NO_RUNTIME = "no container of any workload runs"
    LOST_LABEL = "no pod is scheduled, even before the change"


class Reaction(StrEnum):
    REPEAT = "repeat"
    """Run the same command. A `reboot` names the same nodes again."""
    CONTINUE = "continue"
    """Run the same command. A `reboot` names only the nodes that it has not reached."""
    FIX = "fix the cause and continue"
    REVERT = "revert"
    WRONG = "wrong correction"
    RIGHT = "right correction"


class Incident(StrEnum):
    SCALE_UP = "scale up"
    SCALE_DOWN = "scale down"
    ROLLING_UPDATE = "rolling update"
    DEATH = "a node dies"
    HELD_DEATH = "a node dies, and the user holds it from the next attempt on"


@dataclass(frozen=True)
class Workload:
    """``avoids`` names the nodes that it never selects. Its budget, if it has one, allows one unavailable pod."""

    name: str
    kind: str = "Deployment"
    replicas: int = 2
    one_per_node: bool = True
    min_ready_seconds: int = 0
    avoids: tuple[str, ...] = ()
    has_budget: bool = False


@dataclass(frozen=True)
class Fault:
    """What the first change does to some workloads on some nodes, after ``delay`` seconds."""

    effect: Effect
    workloads: tuple[str, ...]
    nodes: tuple[str, ...]
    delay: float = 0.0


@dataclass(frozen=True)
class Event:
    """What happens to a workload or a worker during the ``step``-th change of a worker, counted over all attempts."""

    incident: Incident
    target: str
    step: int


@dataclass(frozen=True)
class Attempt:
    """``kind`` is that of a correction, and ``skips`` names the nodes that its patch does not select."""

    reaction: Reaction
    kind: Kind | None = None
    skips: tuple[str, ...] = ()

    def __str__(self):
        return f"{self.reaction} ({self.kind})" if self.kind else str(self.reaction)


@dataclass(frozen=True)
class Scenario:
    workers: int
    at_once: int
    workloads: tuple[Workload, ...]
    kind: Kind
    fault: Fault | None
    attempts: tuple[Attempt, ...] = ()
    """What the user does after each update that fails."""
    event: Event | None = None
    uses_control_plane: bool = False
    start_seconds: float = 0.0
    is_reboot_noticed: bool = True
    """Whether Kubernetes marks a Node and its pods as not ready while it reboots."""


def node_names(workers):
    return ("cp1", *(f"w{number + 1}" for number in range(workers)))
