"""Decide when each node may change, so that an update keeps etcd quorum and stops at the first failure.

In a running cluster, an update upgrades Talos, then upgrades Kubernetes, then applies machine configs. Control planes
change one at a time, then workers in batches, and within a role unhealthy nodes go first. Nodes of a new cluster do
not wait for each other. A preview contacts no node.

Four mechanisms produce this order. Each covers what the one before it cannot:

1. **Static dependencies** (``depends_on`` in ``bring_up.py``) order the resources of one node: machine, Membership,
   Release, ConfigurationApply. A kubeadm migration also chains the nodes this way (`migration_order`). They are fixed
   before the update starts, so they cannot react to health.

2. **Late dependencies** (`dependencies`) are ``depends_on`` values that resolve only when a condition holds, which
   delays the registration of the resource. Workers wait here for the control planes, and healthy workers for unhealthy
   ones. They cannot wait in a hook: a waiting hook occupies one of Pulumi's ``--parallel`` steps, and enough of them
   would starve the nodes they wait for.

3. **Health gates** (`hooks`) are resource hooks around each change, including VM changes that another provider makes.
   The hook before a change acquires a rollout slot from the scheduler, and waits until the other nodes are healthy.
   The hook after it waits until the node is healthy again, and releases the slot. If a node fails, no other one starts.

4. **The quorum check** (``talos_stacks.health.quorum``) runs right before a control plane reboots or leaves
   etcd. It also covers deletions, which run in the provider's process and have no hooks. A file lock
   (``talos_stacks.lifecycle.node.quorum_lock``) keeps the provider from removing one control plane while the platform
   is about to reboot another.

The scheduler and the health queries are in ``talos_stacks.lifecycle.rollout``. `registry` has the resources of each
node. The other modules are steps that a gate runs before a change: `config_apply` for a config,
`upgrade_preflight` for a Talos upgrade, `migration_gates` for a kubeadm migration, and their helpers.
See ADR 2 and ADR 33 for the reasons.
"""
