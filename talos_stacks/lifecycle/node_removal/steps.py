"""What is to be done next to a machine whose membership ends, from what is seen: a table, nothing is asked."""

from dataclasses import dataclass
from enum import Enum


class Step(Enum):
    """The next step; the values are for messages."""

    LEAVE = "move its pods away, and reset it in a way that leaves etcd first"
    RESET = "move its pods away and reset it"
    WAIT = "wait for its reset"
    REMOVE = "remove it from etcd"
    """The others do that: it cannot any more."""
    DELETE_NODE = "delete its Node"
    NOTHING = "nothing"


class State(Enum):
    """What a machine does."""

    RUNS = "runs"
    """With a configuration of this cluster."""
    GOES_DOWN = "goes down"
    WAITS = "is in maintenance mode"
    """Whatever it was is gone."""
    IS_SILENT = "does not answer"
    """And Kubernetes has not heard of it either, or it was reset."""


@dataclass(frozen=True)
class Seen:
    """A machine, whether it is ``member`` of etcd (a learner too), and whether it has a ``node`` in Kubernetes."""

    state: State
    member: bool
    node: bool


def next_step(seen: Seen) -> Step:
    """Derive the step.

    A machine that runs leaves etcd before its data is wiped: nobody can take its vote from it afterwards but a majority
    of the others. Its Node goes last, because until then its pods are found by it.
    """
    match seen.state:
        case State.GOES_DOWN:
            return Step.WAIT
        case State.RUNS:
            return Step.LEAVE if seen.member else Step.RESET
    if seen.member:
        return Step.REMOVE
    return Step.DELETE_NODE if seen.node else Step.NOTHING
