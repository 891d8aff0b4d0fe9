"""The result of ``plan_rollout``: each node's steps, and what they cost its workload."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from talos_stacks.lifecycle.rollout.order import Batch, RolloutOrder


class StepKind(StrEnum):
    """What a step does. The values appear in JSON."""

    REMOVAL = "removal"
    KUBEADM_REMOVAL = "kubeadm-removal"
    JOIN = "join"
    MOVE = "move"
    MACHINE = "machine"
    UPGRADE = "upgrade"
    KUBERNETES = "kubernetes"
    CONFIG = "config"


@dataclass(frozen=True)
class RolloutStep:
    """One step of one node."""

    kind: StepKind
    drains: bool = False
    reboots: bool = False
    erases: bool = False
    shares_drain: bool = False
    """The node is still drained from the step before, and keeps that step's rollout slot."""
    is_tried: bool = False
    """Talos reverts the step unless the node stays reachable and healthy."""
    reboots_twice: bool = False
    """The node first boots what an unfinished upgrade has installed."""


@dataclass(frozen=True)
class RolloutPlan:
    """The steps of each node that an update changes, in the order of a healthy cluster."""

    steps: Mapping[str, tuple[RolloutStep, ...]] = field(default_factory=dict)
    order: RolloutOrder = field(default=RolloutOrder(()))
    held: Mapping[str, tuple[StepKind, ...]] = field(default_factory=dict)
    """The steps that each held node misses."""
    evicts: bool = True
    """False if a drain only cordons the Node, because ``rollout.drain.timeout`` is 0."""

    def nodes_with(self, *kinds: StepKind) -> tuple[str, ...]:
        """Return the nodes that take a step of these kinds."""
        return self._nodes(lambda step: step.kind in kinds)

    def sharing_drain(self, name: str, kind: StepKind) -> tuple[RolloutStep, ...]:
        """Return the steps that a node takes after this one, before it is uncordoned."""
        steps = self.steps.get(name, ())
        if not any(step.kind is kind and step.drains for step in steps):
            return ()
        return tuple(step for step in steps if step.shares_drain)

    def steps_after(self, name: str, kind: StepKind | None) -> list[StepKind]:
        """Return the kinds of the steps that a node takes after one of this kind."""
        later = list(StepKind)[list(StepKind).index(kind) + 1 :] if kind else []
        return [step.kind for step in self.steps.get(name, ()) if step.kind in later]

    def count_reboots(self, name: str) -> int:
        """Return how often a node reboots."""
        return sum(step.reboots + step.reboots_twice for step in self.steps.get(name, ()))

    def batches(self, kind: StepKind) -> list[Batch]:
        """Return the batches and soaks of one kind of step. A step that shares a drain has no batch of its own."""
        return list(self.order.batches(self._nodes(lambda step: step.kind is kind and not step.shares_drain)))

    @property
    def drained(self) -> tuple[str, ...]:
        """The nodes that are drained."""
        return self._nodes(lambda step: step.drains)

    @property
    def rebooted(self) -> tuple[str, ...]:
        """The nodes that go down, and come back with their data."""
        return self._nodes(lambda step: step.reboots)

    @property
    def erased(self) -> tuple[str, ...]:
        """The nodes whose local data the cluster loses."""
        return self._nodes(lambda step: step.erases)

    def _nodes(self, has: Callable[[RolloutStep], bool]) -> tuple[str, ...]:
        return tuple(name for name, steps in self.steps.items() if any(map(has, steps)))
