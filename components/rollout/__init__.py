"""Run the rollout plan in Pulumi, so that an update keeps etcd quorum and stops at the first failure.

``talos_stacks.lifecycle.rollout.plan`` has the steps and their order, and `planner` feeds it from the state.

- `dependencies` delays the registration of a worker's resources until its turn is near. A worker cannot wait that long
  in a hook, which occupies one of Pulumi's ``--parallel`` steps.
- `hooks` surrounds each change with health gates, including the VM changes of another provider. The hook before a
  change acquires a rollout slot from the scheduler. The one after it waits until the node is healthy, and releases it.
- The other modules are what a gate runs: `config_apply` for a config, `upgrade_preflight` for a Talos upgrade,
  `shared_drain` for several steps in one drain, `migration_gates` for a kubeadm migration, and their helpers.

See docs/explanation/rollouts.md, and ADR 2 and ADR 33 for the reasons.
"""
