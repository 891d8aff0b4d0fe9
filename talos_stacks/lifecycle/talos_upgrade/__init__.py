"""Upgrade Talos on one node, or change its schematic.

1. Check the upgrade path, and pull the installer image.
2. For a control plane, check that etcd keeps quorum without it.
3. Cordon and drain the Node, then check quorum again.
4. Record the installation in an annotation on the Node, and run the installer.
5. Transfer etcd leadership, reboot, and wait for a new boot ID and a ready node.
6. Fail if Talos has rolled back. Uncordon the Node and remove the annotation either way.

Steps 4 and 5 are a single legacy call before Talos 1.13, for a staged upgrade, and with extra kernel arguments.
``steps`` picks the next step from the node's state. ``run`` observes that state, and carries the step out.
A node that step 5 has left unready gets no second installation. ``rollback`` boots its previous one.
"""
