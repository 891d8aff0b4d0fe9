"""Pick the next step in the removal of a node from its observed state. Makes no calls."""

from dataclasses import dataclass
from enum import Enum


class Step(Enum):
    """A step of the removal. The values appear in messages."""

    LEAVE = "drain, leave etcd and reset"
    RESET = "drain and reset"
    WAIT = "wait for the reset"
    REMOVE = "remove from etcd"
    """Another member does this, because the machine no longer can."""
    DELETE_NODE = "delete the Node"
    NOTHING = "nothing"


class State(Enum):
    """The state of the machine. The values appear in messages."""

    RUNS = "running"
    """It has this cluster's machine config."""
    GOES_DOWN = "shutting down"
    WAITS = "in maintenance mode"
    """Its machine config is gone."""
    IS_SILENT = "unreachable"
    """Its Node is not ready either, or it was reset."""


@dataclass(frozen=True)
class Seen:
    """The machine's state, whether it is an etcd ``member`` (voter or learner), and whether it has a ``node``."""

    state: State
    member: bool
    node: bool


def next_step(observed: Seen) -> Step:
    """Return the next step.

    A running machine leaves etcd before it is wiped, because afterwards only a quorum of the others could remove it.
    Its Node is deleted last, because the drain needs it to find the pods.
    """
    match observed.state:
        case State.GOES_DOWN:
            return Step.WAIT
        case State.RUNS:
            return Step.LEAVE if observed.member else Step.RESET
    if observed.member:
        return Step.REMOVE
    return Step.DELETE_NODE if observed.node else Step.NOTHING
