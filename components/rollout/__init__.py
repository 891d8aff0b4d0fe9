"""Run the rollout plan in Pulumi, so that an update keeps etcd quorum and stops at the first failure.

``talos_stacks.lifecycle.rollout.plan`` has the steps and their order, and `context` feeds it from the state.

- `dependencies` delays the registration of a worker's resources until its rollout slot is near. A worker cannot wait
  that long in a hook, which occupies one of Pulumi's ``--parallel`` steps.
- `hooks` surrounds each change with a pair of hooks, including the VM changes of another provider. They call the two
  halves of ``talos_stacks.lifecycle.rollout.runner``, which has the list of gates. `gates` provides those gates.
- `machine_change`, `config_apply`, `shared_drain` and `address_moves` supply the actions, and
  `preparation` has what an update does only once. The other modules are single gates, and helpers.
- `time_limit` ends the update between two nodes.

See docs/how-to/rollouts.md.
"""
