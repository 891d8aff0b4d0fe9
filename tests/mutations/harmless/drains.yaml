equivalent:
  talos_stacks/clients/kubernetes/drain.py:
    '_find_other_pods always placement': A single pod is spared only with a placement. The operand narrows the type.
  components/rollout/machine_change.py:
    '_is_stopped_in_outage never not node.is_controlplane': A worker is never among the unhealthy control planes, so the result is False after more queries.
  components/rollout/shared_drain.py:
    'prepare_upgrade always running.contract < talos': A patch release or a downgrade has no version changes, so version_amendment returns None.
    'prepare_upgrade Lt_LtE running.contract < talos': There are no version changes within one minor version, so version_amendment returns None.
  talos_stacks/lifecycle/node/outage.py:
    '_wait_for_quorum always isinstance(self._task, Outage)': It narrows the type. Only removals pass a plain NodeTask, and they never reach this branch.
wording:
  talos_stacks/lifecycle/node/reboot.py:
    'shut_down always running': It chooses the text of the last observation in the same wait.
    'shut_down never running': It chooses the text of the last observation in the same wait.
