"""Operations on one node, and the building blocks that upgrades and removals share.

A safe reboot (``reboot``) has these steps. ``staged_config`` and ``wipe`` follow them too.

1. For a control plane, check that etcd keeps quorum without it.
2. Cordon and drain the Node (``kubernetes_node``), then check quorum again.
3. Transfer etcd leadership, and request the reboot.
4. Wait for a new boot ID, and uncordon the Node. It is also uncordoned if step 1, 2 or 3 fails.
"""
