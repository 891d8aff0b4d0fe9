"""Sync Talos's bootstrap manifests to Kubernetes. Talos itself only creates missing objects.

1. Read the manifests from all control planes, and wait until their lists are complete (``desired``).
2. Add the objects to Talos's inventory, then apply them with server-side apply (``apply``). Objects that another tool
   has taken over are skipped, and so are the missing objects of their manifest. Repeat from step 1 if
   the lists have changed meanwhile.
3. Delete the inventory's objects that no manifest has anymore (``prune``). This needs Talos 1.13 or later.
4. Wait for the rollouts of the changed workloads. Each keeps an open entry until it is seen healthy (``desired``).

The stack's Secrets are in no manifest. They are written before all this, and pruned in step 3.

The manifests that belong to the bootstrap only are created once. No step touches them.
"""
