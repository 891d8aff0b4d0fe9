"""Which nodes a rollout has changed. Each record stores them, so that a later run can tell a revert from a repetition.

A repetition gives the change to nodes that did not have it. A revert or a correction returns to the nodes that did,
with the same kind of step. A record therefore lets exactly those steps pass while its workloads are missing.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.health.workload.baseline import Baseline
from talos_stacks.lifecycle.node.decision import Missing
from talos_stacks.lifecycle.node.recovery_record import EARLIER, UNPLANNED, RecoveryRecord, TakenStep


class History:
    """The steps of this operation, and those of the earlier ones whose records it has read."""

    def __init__(self) -> None:
        self._begun: dict[str, frozenset[TakenStep]] = {}
        self._passed: set[TakenStep] = set()
        self._interim: set[str] = set()  # the nodes whose next step may be what their pods need
        self._earlier: set[TakenStep] = set()
        self._earlier_damage: set[tuple[Reference, str]] = set()

    @property
    def names(self) -> Collection[str]:
        """The nodes whose change this operation has begun."""
        return self._begun.keys()

    def inherit(self, record: RecoveryRecord) -> None:
        """Note the steps in the record of an earlier run, and the workloads that it lacks."""
        self._earlier |= record.steps
        self._earlier_damage.update(_identify(record, baseline) for baseline in record.baselines)

    def begin(self, name: str, node_name: str, kinds: Collection[str]) -> frozenset[TakenStep]:
        """Return the steps that a node is about to take."""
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
