"""Decide whether the workload of a cluster, such as replicated storage, can do without a node."""
