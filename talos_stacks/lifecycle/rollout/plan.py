"""Plan what an update does to each node, in which order, and what that costs its workload. Makes no calls.

A node that stays takes these steps, as far as it needs them:

1. Its machine is changed. Talos fills a larger disk at the next boot, which may be that of a later step.
2. Talos is upgraded.
3. Kubernetes is upgraded, on all nodes together and one component at a time.
4. Its config is applied.

The steps that take it down share one drain, so a config that needs a reboot moves ahead of the Kubernetes upgrade.
Nodes with a new address move before all that, one at a time. A move includes the changes of machine and config.
A replaced node is removed and joins again, before all others if its machine is gone. Retiring nodes are removed last.

Control planes go one at a time, then the workers zone by zone and in batches. What only the running cluster knows can
change that order: unhealthy and half-done nodes go first, and the control plane with the VIP is the last to go down.
"""

from collections.abc import Callable, Container, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace
from enum import StrEnum

from talos_stacks.lifecycle.rollout.order import Batch, RolloutOrder
from talos_stacks.state.differences import ClusterDifference, ConfigChange, NodeDifference


def describe_choices(name: str) -> str:
    """Name the ways to continue an update although a node is dead."""
    return (
        f"repair the node, leave it out with `hold: true`, run `talos-stacks replace {name}`, or set `retire: true`"
        "; the last two give up the node's local data (docs/how-to/nodes.md#hold-a-node)"
    )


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
    restarts_etcd: bool = False
    """The node stays up, and its etcd member restarts."""


@dataclass(frozen=True)
class RolloutPlan:
    """The steps of each node that an update changes, in the order of a healthy cluster."""

    steps: Mapping[str, tuple[RolloutStep, ...]] = frozendict()
    order: RolloutOrder = field(default=RolloutOrder(()))
    held: Mapping[str, tuple[StepKind, ...]] = frozendict()
    """The steps that each held node misses."""
    evicts: bool = True
    """False if a drain only cordons the Node, because ``rollout.drain.timeout`` is 0."""

    def nodes_with(self, *kinds: StepKind) -> tuple[str, ...]:
        return self._nodes(lambda step: step.kind in kinds)

    def sharing_drain(self, name: str, kind: StepKind) -> tuple[RolloutStep, ...]:
        """Return the steps that a node takes after this one, before it is uncordoned."""
        steps = self.steps.get(name, ())
        if not any(step.kind is kind and step.drains for step in steps):
            return ()
        return tuple(step for step in steps if step.shares_drain)

    def steps_after(self, name: str, kind: StepKind | None) -> list[StepKind]:
        later = list(StepKind)[list(StepKind).index(kind) + 1 :] if kind else []
        return [step.kind for step in self.steps.get(name, ()) if step.kind in later]

    def count_reboots(self, name: str) -> int:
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
    def restarting_etcd(self) -> tuple[str, ...]:
        """The control planes whose etcd restarts without a reboot."""
        return self._nodes(lambda step: step.restarts_etcd)

    @property
    def erased(self) -> tuple[str, ...]:
        """The nodes whose local data the cluster loses."""
        return self._nodes(lambda step: step.erases)

    def _nodes(self, has: Callable[[RolloutStep], bool]) -> tuple[str, ...]:
        return tuple(name for name, steps in self.steps.items() if any(map(has, steps)))


@dataclass(frozen=True)
class UpdateFacts:
    """What neither the state nor the files say about an update."""

    replaced: Set[str] = frozenset()
    """The nodes that are removed and join again."""
    machines: Mapping[str, bool] = frozendict()
    """The nodes whose VMs change, and whether that powers them off. Only the platform's provider knows them."""
    is_partial: bool = False
    """Whether the update has ``--target`` or ``--exclude``. No step then runs in the drain of another."""
    selected: Container[tuple[str, StepKind]] | None = None
    """The nodes and kinds of steps that Pulumi runs, or None if that is unknown. The program is not told."""
    growing: Set[str] = frozenset()
    """The nodes that need a reboot to fill a larger disk."""

    def grows(self, name: str) -> bool:
        """Return whether a node reboots for a larger disk. A partial update does that only with a machine's update."""
        return name in self.growing and (name in self.machines or not self.is_partial)

    def includes(self, name: str, kind: StepKind) -> bool:
        """Return whether a node takes a step of this kind if it needs one."""
        return self.selected is None or (name, kind) in self.selected


def plan_rollout(cluster: ClusterDifference, facts: UpdateFacts) -> RolloutPlan:
    steps = {}
    held = {}
    for name in cluster.nodes:
        if name in cluster.held:  # Pulumi selects nothing of what it misses.
            missed = _steps_of(name, cluster, replace(facts, selected=None))
            held[name] = tuple(step.kind for step in missed)
        elif node_steps := tuple(_steps_of(name, cluster, facts)):
            steps[name] = node_steps
    return RolloutPlan(steps, RolloutOrder(tuple(cluster.groups), cluster.soak), held, cluster.evicts)


def _steps_of(name: str, cluster: ClusterDifference, facts: UpdateFacts) -> list[RolloutStep]:
    node = cluster.nodes[name]
    if node.is_deployed and node.is_desired and node.has_data and name not in facts.replaced:
        changes = list(_changes(name, cluster, facts))
        if not facts.machines.get(name) and facts.grows(name) and any(step.shares_drain for step in changes):
            changes[0] = replace(changes[0], reboots=False)
        return changes
    steps = []
    if node.is_deployed:
        steps.append(_removal(node))
    if node.is_desired:
        steps.append(RolloutStep(StepKind.JOIN))
    return [step for step in steps if facts.includes(name, step.kind)]


def _removal(node: NodeDifference) -> RolloutStep:
    if node.is_kubeadm:
        return RolloutStep(StepKind.KUBEADM_REMOVAL, drains=True, erases=True)
    erases = node.has_data and not node.is_renamed
    return RolloutStep(StepKind.REMOVAL, drains=erases, erases=erases)


def _changes(name: str, cluster: ClusterDifference, facts: UpdateFacts) -> Iterator[RolloutStep]:
    """Yield the steps of a node that stays."""
    node = cluster.nodes[name]
    if node.moves and facts.includes(name, StepKind.MOVE):
        yield RolloutStep(StepKind.MOVE, drains=True, reboots=True, is_tried=cluster.tries_moves)
        yield RolloutStep(StepKind.CONFIG)  # records the config, and closes the firewall to the old addresses
        return

    goes_down = facts.machines.get(name, False) or facts.grows(name)
    if goes_down or name in facts.machines:
        yield RolloutStep(StepKind.MACHINE, drains=goes_down, reboots=goes_down)

    shares_drains = not facts.is_partial and not cluster.is_migration  # A migration has its own order.
    upgrades_talos = node.upgrades_talos and facts.includes(name, StepKind.UPGRADE)
    if upgrades_talos:
        step = RolloutStep(
            StepKind.UPGRADE, drains=True, reboots=True, reboots_twice=node.boots_other_talos and not goes_down
        )
        yield _in_same_drain(step) if goes_down and shares_drains else step

    has_open_drain = shares_drains and (goes_down or upgrades_talos)
    upgrades_kubernetes = node.upgrades_kubernetes and facts.includes(name, StepKind.KUBERNETES)
    early, late = (node.config, node.running_config) if facts.includes(name, StepKind.CONFIG) else (None, None)
    if early and early.reboots and has_open_drain and not (upgrades_kubernetes and early.may_need_new_kubernetes):
        boots_with_upgrade = upgrades_talos and early.boots_with_upgrade
        yield replace(_in_same_drain(_config_step(early)), reboots=not boots_with_upgrade)
        late = None

    if upgrades_kubernetes:
        yield RolloutStep(StepKind.KUBERNETES)
    if late:  # Reverting a manual edit alone shares no drain.
        yield _config_step(late)


def _in_same_drain(step: RolloutStep) -> RolloutStep:
    return replace(step, drains=False, shares_drain=True)


def _config_step(change: ConfigChange) -> RolloutStep:
    return RolloutStep(
        StepKind.CONFIG,
        drains=change.reboots,
        reboots=change.reboots,
        is_tried=change.is_tried,
        restarts_etcd=change.restarts_etcd,
    )
