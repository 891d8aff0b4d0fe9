"""Pick the next step in the removal of a kubeadm machine from its observed state. Makes no calls."""

from dataclasses import dataclass
from enum import Enum

_MIN_VOTERS = 3
"""The smallest etcd cluster that keeps quorum when one voter is down."""


class Step(Enum):
    """A step of the removal. The values appear in messages."""

    SWITCH_OFF = "drain and power off"
    LEAVE = "drain and remove from etcd"
    REMOVE = "remove from etcd"
    DELETE_NODE = "delete the Node"
    NOTHING = "nothing"


@dataclass(frozen=True)
class Seen:
    """Whether the machine is ``on``, is an etcd ``member`` and has a ``node``, and the number of etcd ``voters``."""

    on: bool
    member: bool
    voters: int
    node: bool


def next_step(observed: Seen) -> Step:
    """Return the next step.

    A control plane is powered off before it leaves etcd. Otherwise its API server would return errors while a load
    balancer with a TCP health check still uses it. With two voters that would lose quorum, so it leaves first.
    """
    if observed.member and observed.on and observed.voters < _MIN_VOTERS:
        return Step.LEAVE
    if observed.on:
        return Step.SWITCH_OFF
    if observed.member:
        return Step.REMOVE
    return Step.DELETE_NODE if observed.node else Step.NOTHING
