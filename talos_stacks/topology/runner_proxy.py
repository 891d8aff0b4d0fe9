"""Deprecated: the runner's proxy variables no longer affect connections to the nodes."""

from collections.abc import Mapping

from talos_stacks.topology.topology import Topology


def proxy_conflict(topology: Topology, environment: Mapping[str, str]) -> tuple[str, str] | None:
    """Return no conflict: the Talos provider connects only to the local relay."""
    return None
