equivalent:
  components/rollout/migration_checks.py:
    '_is_under_way always topology.kubeadm': Only a migration has a preflight. The condition narrows the type.
  talos_stacks/engine/cluster/unfinished.py:
    'revert_removals always state.resources is not None': A command's context reads the state with its resources. The operand narrows the type.
  talos_stacks/lifecycle/kubeadm_removal/run.py:
    'poll never not holders': Without holders the loop is empty and the result is None too. The shortcut saves one list of the Nodes.
  talos_stacks/lifecycle/kubeadm_removal/revert.py:
    '_find_vip_problems never migration is None': Without a migration, no machine stays. The operand narrows the type.
