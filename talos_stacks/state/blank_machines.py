"""Blank machines: VMs that the stack creates itself and has not configured.

The creation of such a VM may have failed, so that it never responds. It cannot have bootstrapped etcd.
"""

from collections.abc import Container

from talos_stacks.topology import Topology


def blank_machines(topology: Topology, configured: Container[str]) -> frozenset[str]:
    """Return the names of the nodes with a blank machine. ``configured`` names those with a config in the state."""
    # A machine that the stack does not create may have run before the stack existed.
    created = (node.name for node in topology.nodes if node.is_vm and not node.is_imported)
    return frozenset(name for name in created if name not in configured)
