"""Decide whether a node may go down now, from the missing workloads, the changed nodes and one look at the node.

While a workload is missing pods, a node changes only if that may be the repair.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.baseline import Baseline, Loss
from talos_stacks.lifecycle.workload.record import EARLIER, UNPLANNED, RecoveryRecord, TakenStep


@dataclass(frozen=True)
class Change:
    """What a change does to a node.

    Attributes:
        kinds: The kind of its first step, and of those that share the drain. Empty for a plain reboot or an erasure.
        settings: The settings that it touches in the machine config.
        is_live: The node stays up.
        is_repair: The node is new or does not work, or the change completes an earlier one.
        is_planned_removal: An update deletes the Node, and not the command `reset`.
        successor: The node that takes over its DaemonSets, if the change deletes its Node.
    """

    kinds: Sequence[str] = ()
    settings: frozenset[str] = frozenset()
    is_live: bool = False
    is_repair: bool = False
    loss: Loss = Loss.NOTHING
    deletes_node: bool = False
    is_planned_removal: bool = False
    successor: NodeRef | None = None

    @staticmethod
    def live(setting: str) -> Change:
        """Return the change of one setting on all nodes, which begins with the control planes and needs no reboot."""
        return Change((setting,), frozenset([setting]), is_live=True)


@dataclass(frozen=True)
class Missing:
    """A workload of a record that has only ``ready`` pods now, or that could not be observed.

    Attributes:
        nodes: The Node of each pod that does not count, or an empty name if it has none.
        stuck_on: Those Nodes on which such a pod is not just starting.
        is_node_off: The record's node is off or blank, and not because this operation is changing it.
        unmet: Explains all that the record lacks.
        delay: The workload's minReadySeconds.
    """

    record: RecoveryRecord
    baseline: Baseline
    ready: int = 0
    nodes: frozenset[str] = frozenset()
    stuck_on: frozenset[str] = frozenset()
    is_node_off: bool = False
    unmet: Unmet | None = field(default=None, compare=False)
    delay: int = 0

    @property
    def suspects(self) -> frozenset[str]:
        """The changed nodes on which pods are stuck, or else the node after whose change they were missing."""
        return self.record.changed_among(self.stuck_on) or self.record.names


@dataclass(frozen=True)
class Candidate:
    """The node that is to change, as it is now.

    Attributes:
        node_name: The name of its Node.
        ready: How many ready pods each workload has on it.
        evicted: Those of these workloads that a drain evicts.
        may_end_alarm: It is a control plane, and etcd has an alarm. No pod can start until that ends.
    """

    name: str
    node_name: str
    ready: Mapping[Reference, int] = frozendict()
    evicted: frozenset[Reference] = frozenset()
    may_end_alarm: bool = False


def find_obstacle(
    change: Change, node: Candidate, missing: Sequence[Missing], control_planes: Collection[str]
) -> Missing | None:
    """Return the workload that the node has to wait for, or None if it may change now."""
    if change.is_repair or node.may_end_alarm or any(_is_damaged(node, item) for item in missing):
        return None
    at_risk = [item for item in missing if _can_spread(change, item)]
    if _only_frees_stuck_pods(change, node, at_risk):
        return None
    return next((item for item in at_risk if not _is_on_way_to_repair(change, node, item, control_planes)), None)


def find_repair_order(missing: Sequence[Missing]) -> tuple[frozenset[str], frozenset[str]]:
    """Return the nodes that go first, because pods are stuck on them, and the other damaged nodes, which follow."""
    stuck = frozenset(name for item in missing for name in item.record.changed_among(item.stuck_on) or item.stuck_on)
    return stuck, frozenset(name for item in missing for name in item.record.damaged_nodes) - stuck


def _is_damaged(node: Candidate, item: Missing) -> bool:
    """A changed node has a stuck pod, or has not got its own pods back. The others of its batch may be healthy."""
    lacks_own_pods = node.ready.get(item.baseline.controller, 0) < item.baseline.on_node
    is_stuck = node.name in item.record.changed_among(item.stuck_on)
    return is_stuck or (lacks_own_pods and node.name in item.record.damaged_nodes)


def _can_spread(change: Change, item: Missing) -> bool:
    if item.is_node_off and item.baseline.is_per_node:  # Nothing needs a DaemonSet on a node that is off.
        return False
    if item.is_node_off and item.record.deletes_node and (change.kinds or change.is_planned_removal):
        return False  # The same update lets the successor join, possibly after this step.
    return not change.is_live or not change.settings.isdisjoint(item.record.settings)


def _only_frees_stuck_pods(change: Change, node: Candidate, missing: Sequence[Missing]) -> bool:
    """A pod is stuck on a node that has not changed. It may be unable to start anywhere, and so may any other pod."""
    kinds = {step.kind for item in missing for step in item.record.steps}
    is_repetition = not change.kinds or not kinds.isdisjoint(change.kinds)
    at_risk = node.evicted if is_repetition else node.evicted & {item.baseline.controller for item in missing}
    return not at_risk and any(node.node_name in item.stuck_on for item in missing)


def _is_on_way_to_repair(change: Change, node: Candidate, item: Missing, control_planes: Collection[str]) -> bool:
    """A revert or a correction returns to the changed nodes, and reaches a worker only after the control planes."""
    if not change.kinds:
        return False
    workload = item.baseline.controller
    precedes_repair = node.name in control_planes and item.suspects.isdisjoint(control_planes)
    if item.record.has_taken(node.name, change.kinds[0]):
        return precedes_repair or change.is_live or not node.ready.get(workload)
    return precedes_repair and (change.is_live or workload not in node.evicted)


class History:
    """The steps of this operation, and those of the earlier ones whose records it has read.

    A repetition gives the change to nodes that did not have it. A revert or a correction returns to the nodes that did,
    with the same kind of step. A record therefore lets exactly those steps pass while its workloads are missing.
    """

    def __init__(self) -> None:
        self._begun: dict[str, frozenset[TakenStep]] = {}
        self._passed: set[TakenStep] = set()
        self._interim: set[str] = set()  # the nodes whose next step may be what their pods need
        self._earlier: set[TakenStep] = set()
        self._earlier_damage: set[tuple[Reference, str]] = set()

    @property
    def names(self) -> Collection[str]:
        return self._begun.keys()

    def inherit(self, record: RecoveryRecord) -> None:
        """Note the steps in the record of an earlier run, and the workloads that it lacks."""
        self._earlier |= record.steps
        self._earlier_damage.update(_identify(record, baseline) for baseline in record.baselines)

    def begin(self, name: str, node_name: str, kinds: Collection[str]) -> frozenset[TakenStep]:
        self._begun[name] = frozenset(TakenStep(name, node_name, kind) for kind in kinds or [UNPLANNED])
        return self._begun[name]

    def complete(self, name: str, *, has_later_step: bool = False) -> None:
        """Note that a node has taken its steps, and is healthy."""
        self._interim.discard(name)
        if has_later_step:
            self._interim.add(name)
        self._passed |= self._begun.get(name, frozenset())

    def has_passed(self, name: str) -> bool:
        """Return whether a node was healthy after its last step in this operation."""
        return name in self._begun and self._begun[name] <= self._passed

    def before_change(self, record: RecoveryRecord) -> RecoveryRecord:
        """Return the record that a node's drain reads. A pod may still fail on a node that is between two steps."""
        interim = {step for step in self._passed if step.name in self._interim - {record.name}}
        steps = self.added_to(record).steps - interim
        return replace(record, steps=steps | {step._replace(kind=EARLIER) for step in interim})

    def added_to(self, record: RecoveryRecord, missing: Sequence[Missing] | None = None) -> RecoveryRecord:
        """Return a record with the steps of all nodes. ``missing`` is None if the change may have done any harm.

        If this operation does harm of its own, the earlier steps lose their kinds. Its repetition would otherwise pass
        for their revert.
        """
        is_harmless = missing is not None and all(
            _identify(record, item.baseline) in self._earlier_damage or self.awaits_revert(item) for item in missing
        )
        earlier = self._earlier if is_harmless else {step._replace(kind=EARLIER) for step in self._earlier}
        own = {step for step in record.steps if step.name == record.name}
        return replace(record, steps=frozenset(earlier | self._passed | own))

    def awaits_revert(self, item: Missing) -> bool:
        """Return whether all missing pods are on nodes that an earlier run has changed, and this one has not."""
        waiting = {step.node_name for step in self._earlier if step.name not in self._begun}
        return bool(item.nodes) and item.nodes <= waiting

    def is_on_changed_node(self, node_names: Collection[str], besides: str = "") -> bool:
        """Return whether this operation has changed one of these Nodes."""
        steps = (step for name, own in self._begun.items() if name != besides for step in own)
        return any(step.node_name in node_names for step in steps)


def _identify(record: RecoveryRecord, baseline: Baseline) -> tuple[Reference, str]:
    return baseline.controller, record.name if baseline.is_per_node else ""
