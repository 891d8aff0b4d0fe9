"""Pick the next step in the removal of a kubeadm machine from its observed state. Makes no calls."""

from dataclasses import dataclass
from enum import Enum

_MIN_VOTERS = 3
"""The smallest etcd cluster that keeps quorum when one voter is down."""


class KubeadmRemovalStep(Enum):
    """A step of the removal. The values appear in messages."""

    POWER_OFF = "drain and power off"
    LEAVE = "drain and remove from etcd"
    REMOVE = "remove from etcd"
    DELETE_NODE = "delete the Node"
    NOTHING = "nothing"


@dataclass(frozen=True)
class KubeadmObservation:
    """Whether the machine is ``on``, is an etcd ``member`` and has a ``node``, and the number of etcd ``voters``."""

    on: bool
    member: bool
    voters: int
    node: bool


def next_step(observed: KubeadmObservation) -> KubeadmRemovalStep:
    """Return the next step.

    A control plane is powered off before it leaves etcd. Otherwise its API server would return errors while a load
    balancer with a TCP health check still uses it. With two voters that would lose quorum, so it leaves first.
    """
    if observed.member and observed.on and observed.voters < _MIN_VOTERS:
        return KubeadmRemovalStep.LEAVE
    if observed.on:
        return KubeadmRemovalStep.POWER_OFF
    if observed.member:
        return KubeadmRemovalStep.REMOVE
    return KubeadmRemovalStep.DELETE_NODE if observed.node else KubeadmRemovalStep.NOTHING
