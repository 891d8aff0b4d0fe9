equivalent:
  talos_stacks/clients/kubernetes/drain.py:
    '_find_other_pods always placement': A single pod is spared only with a placement. The operand narrows the type.
    '_evict_all dropped strict=True': There is one result for each pod.
    '_evict_all constant True': There is one result for each pod.
    '_is_stranded always spared.controller': The other pods are found by the controller. The condition narrows the type.
    'is_waiting constant 0': The monotonic clock is past its first second when a drain begins.
    'is_waiting Lt_LtE self._clock() < (spared.deadline or 0)': It differs only at the very instant of the deadline.
  components/rollout/located_nodes.py:
    'begin dropped takes_down=True': It only puts the holder of the VIP last in a queue, and the turn admits one node.
    'begin constant True (2)': It only puts the holder of the VIP last in a queue, and the turn admits one node.
    '_drain constant False': Without a probe of the power state, no machine is shut down.
  components/rollout/machine_change.py:
    '_is_stopped_in_outage never not node.is_controlplane': A worker is never among the unhealthy control planes, so the result is False after more queries.
  components/rollout/shared_drain.py:
    'prepare_upgrade always running.contract < talos': A patch release or a downgrade has no version changes, so version_amendment returns None.
    'prepare_upgrade Lt_LtE running.contract < talos': There are no version changes within one minor version, so version_amendment returns None.
  talos_stacks/lifecycle/node/outage.py:
    '_wait_for_quorum always isinstance(self._task, Outage)': It narrows the type. Only removals pass a plain NodeTask, and they never reach this branch.
  talos_stacks/lifecycle/workload/recovery_gate.py:
    '_wait_until_none always (machine := item.record.machine)': None is never among the unverified machines. The operand narrows the type.
  talos_stacks/lifecycle/kubeadm_removal/machine.py:
    'listening_services dropped strict=True': There is one result for each port.
    'listening_services constant True': There is one result for each port.
wording:
  talos_stacks/lifecycle/node/reboot.py:
    'shut_down always running': It chooses the text of the last observation in the same wait.
    'shut_down never running': It chooses the text of the last observation in the same wait.
