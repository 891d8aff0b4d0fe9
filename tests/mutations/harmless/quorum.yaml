equivalent:
  components/rollout/gates.py:
    '__init__ always topology.soak_seconds': Soak.of returns None without a soak, so the condition only saves an import.
  talos_stacks/lifecycle/health/etcd_maintenance.py:
    'defragment always node.name != machine.name': etcd_voter checks the node's own member list anyway, and would do so twice.
  talos_stacks/lifecycle/health/quorum.py:
    '_removes_dead_voter always own is not None': None is not among the voters either. The operand narrows the type.
  talos_stacks/lifecycle/node/etcd_member.py:
    'clear_obsolete_alarms always view.status': A view that is up has a status. The operand narrows the type.
    'force_remove always own.view': The node's member is found by its view. The operand narrows the type.
  talos_stacks/lifecycle/node_removal/run.py:
    '_has_no_etcd always existence.exists is None': It only repeats a query that already has a certain answer.
    '_reset never state is not RemovalState.RUNNING': The boot ID is empty in every other state, so it differs too.
    '_wait_for always isinstance(state, RemovalState)': An Unmet ends both waits before this line. The condition narrows the type.
  talos_stacks/lifecycle/rollout/scheduler.py:
    '_has_room LtE_Lt self._holders.keys() <= group.roles.keys()': The waiting node is in the group and holds no slot, so the sets are never equal.
wording:
  talos_stacks/lifecycle/health/quorum.py:
    'check_quorum always non_voters': Without non-voters, it only adds a semicolon to the message.
    'check_quorum always reason.hint': An empty hint only adds a semicolon to the others.
  talos_stacks/lifecycle/node_removal/run.py:
    '_reason_to_wait always self._reset_boot_id': The progress line calls a dead machine powered off, after the same wait.
    '_reason_to_wait never self._reset_boot_id': The progress line calls a machine that has powered off dead, after the same wait.
