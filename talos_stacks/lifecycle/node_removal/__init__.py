"""Remove a Talos node from its cluster.

1. For an etcd member, check that the others keep quorum without it.
2. Cordon and drain the Node.
3. Reset the machine. A healthy member leaves etcd as part of a graceful reset, and an unhealthy one is removed first.
4. Wait until the machine is in maintenance mode or off.
5. If it is still an etcd member, as a dead machine is, have another member remove it.
6. Delete the Node.
7. If the node retires, wait for the health checks. The workload may need a replaced node in order to recover.

``steps`` picks the next step from the observed state, and ``run`` carries it out. When the whole cluster is destroyed,
the machines are only reset. ``order`` orders several retirements.
"""
