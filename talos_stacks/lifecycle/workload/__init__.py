"""Decide whether the workload of a cluster, such as replicated storage, can do without a node.

``spec`` describes the checks, and ``probe`` polls them. ``presets`` has the built-in ones, and detects
their systems. ``baseline`` and ``shortfalls`` compare the ready pods of any controller before and after a node's
change, and excuse those that its own update has taken down. ``recovery_gate`` waits for the others.
"""
