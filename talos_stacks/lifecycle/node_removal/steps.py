"""Pick the next step in the removal of a node from its observed state. Makes no calls."""

from dataclasses import dataclass
from enum import Enum, auto


class RemovalStep(Enum):
    """A step of the removal. The values appear in messages."""

    LEAVE = "drain, leave etcd and reset"
    RESET = "drain and reset"
    WAIT = "wait for the reset"
    REMOVE = "remove from etcd"
    """Another member does this, because the machine no longer can."""
    DELETE_NODE = "delete the Node"
    NOTHING = "nothing"


class RemovalState(Enum):
    """The state of the machine. The values appear in messages."""

    RUNNING = "running"
    """It has this cluster's machine config."""
    SHUTTING_DOWN = "shutting down"
    MAINTENANCE = "in maintenance mode"
    """Its machine config is gone."""
    UNREACHABLE = "unreachable"
    """Its Node is not ready either, or it was reset."""


class Erasure(Enum):
    """What a removal has observed of the machine's reset."""

    SEEN = auto()
    """The machine is in maintenance mode."""
    ACCEPTED = auto()
    """Talos accepted the reset, and the machine then fell silent. It may be off, or have a DHCP address."""
    NOT_SEEN = auto()
    """The machine may still have its data and its machine config."""


@dataclass(frozen=True)
class RemovalObservation:
    """The machine's state, whether it is an etcd ``member`` (voter or learner), and whether it has a ``node``."""

    state: RemovalState
    member: bool
    node: bool


def next_step(observed: RemovalObservation) -> RemovalStep:
    """Return the next step.

    A running machine leaves etcd before it is wiped, because afterwards only a quorum of the others could remove it.
    Its Node is deleted last, because the drain needs it to find the pods.
    """
    match observed.state:
        case RemovalState.SHUTTING_DOWN:
            return RemovalStep.WAIT
        case RemovalState.RUNNING:
            return RemovalStep.LEAVE if observed.member else RemovalStep.RESET
    if observed.member:
        return RemovalStep.REMOVE
    return RemovalStep.DELETE_NODE if observed.node else RemovalStep.NOTHING
