"""Which changes have to wait while workloads are missing pods."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes.controllers import controllers_of
from talos_stacks.clients.kubernetes.pods import Pod, is_serving
from talos_stacks.health.workload.baseline import Loss
from talos_stacks.lifecycle.node.recovery_record import RecoveryRecord
from talos_stacks.lifecycle.node.spec import NodeRef


@dataclass(frozen=True)
class Change:
    """What a change does to a node.

    Attributes:
        settings: The settings that it touches in the machine config.
        is_live: The node stays up. Such a change waits only for damage from a change of the same settings.
        kinds: The kind of its first step, and of those that share the drain. Empty for a plain reboot or an erasure.
        successor: The node that takes over its DaemonSets, if the change deletes its Node.
    """

    is_control_plane: bool
    settings: frozenset[str] = frozenset()
    is_live: bool = False
    kinds: Sequence[str] = ()
    loss: Loss = Loss.NOTHING
    deletes_node: bool = False
    successor: NodeRef | None = None

    @staticmethod
    def live(setting: str, *, is_control_plane: bool) -> "Change":
        """Return the change of one setting on all nodes, which begins with the control planes and needs no reboot."""
        return Change(is_control_plane, frozenset([setting]), is_live=True, kinds=(setting,))

    def can_spread(self, record: RecoveryRecord) -> bool:
        """Return whether the change can add to the damage in a record."""
        return not self.is_live or not self.settings.isdisjoint(record.settings)

    def may_pass(self, name: str, record: RecoveryRecord, pods: Sequence[Pod], *, is_recovering: bool) -> bool:
        """Return whether a healthy node may change although a record's workloads are missing.

        Args:
            name: The node.
            record: What is missing.
            pods: The pods that a drain of the node would evict.
            is_recovering: A damaged node has just changed, so the missing pods may be starting.
        """
        evicts_needed_pod = not self.is_live and any(map(is_serving, _pods_of([record], pods)))
        if self.kinds and record.has_taken(name, self.kinds[0]):  # a revert or a correction
            return not (evicts_needed_pod and is_recovering)
        precedes_repair = self.is_control_plane and bool(self.kinds) and not record.is_control_plane
        return precedes_repair and not evicts_needed_pod

    def frees_stuck_pods(self, records: Sequence[RecoveryRecord], pods: Sequence[Pod]) -> bool:
        """Return whether a missing pod is stuck on a node that the rollout has not changed, so this may repair it.

        That pod may also be unable to start anywhere. So the drain must evict no ready pod of the missing workloads,
        and no ready pod at all if the change may be a repetition. Records of 0.10 cannot tell that from a revert.
        """
        missing = _pods_of(records, pods)
        kinds = {step.kind for record in records if record.has_history for step in record.steps}
        may_repeat = not self.kinds or not kinds.isdisjoint(self.kinds)
        return bool(missing) and not any(map(is_serving, pods if may_repeat else missing))


def _pods_of(records: Iterable[RecoveryRecord], pods: Iterable[Pod]) -> list[Pod]:
    controllers = {baseline.controller for record in records for baseline in record.baselines}
    return [pod for pod in pods if controllers.intersection(controllers_of(pod))]
