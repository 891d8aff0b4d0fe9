"""What is to be done next to a machine of kubeadm's that goes, from what is seen: a table, nothing is asked."""

from dataclasses import dataclass
from enum import Enum

_FEWEST = 3
"""Voters of which one can be spared."""


class Step(Enum):
    """The next step; the values are for messages."""

    SWITCH_OFF = "move its pods away, and have it switched off"
    LEAVE = "move its pods away, and take it out of etcd"
    REMOVE = "take it out of etcd"
    DELETE_NODE = "delete its Node"
    NOTHING = "nothing"


@dataclass(frozen=True)
class Seen:
    """A machine: whether it is ``on``, is a ``member`` of etcd with so many ``voters``, and has a ``node``."""

    on: bool
    member: bool
    voters: int
    node: bool


def next_step(seen: Seen) -> Step:
    """Derive the step.

    A control plane is switched off before it leaves etcd: without its member its API server would answer with errors,
    and a load balancer that looks for an open port would lead people there. Of two voters none can be spared, though.
    """
    if seen.member and seen.on and seen.voters < _FEWEST:
        return Step.LEAVE
    if seen.on:
        return Step.SWITCH_OFF
    if seen.member:
        return Step.REMOVE
    return Step.DELETE_NODE if seen.node else Step.NOTHING
