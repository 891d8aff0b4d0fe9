"""Stop an update before its first change if it cannot reach a machine that needs its first config."""

from collections.abc import Collection

import pulumi

from talos_stacks.deployed.state import DeployedState
from talos_stacks.health.reconfigure import is_confirmed
from talos_stacks.lifecycle.node.direct_route import describe_missing_route, without_direct_route
from talos_stacks.topology import Topology

from ..relay.trust import NodeTrust
from .etcd_backup import admin_candidates


async def require_direct_routes(topology: Topology, state: DeployedState, rejoining: Collection[str]) -> None:
    """Raise ``pulumi.RunError`` if a new or replaced node has no direct route. A preview contacts no node."""
    if pulumi.runtime.is_dry_run():
        return
    trust = NodeTrust(topology, state)
    again = {*rejoining, *trust.replaced, *filter(is_confirmed, state.nodes)}
    new = {node.name for node in topology.nodes if node.name not in state.nodes and trust.is_unconfigured(node)}
    nodes = [node for node in topology.nodes if node.name in again | new and not node.hold]
    if missing := await without_direct_route(nodes, topology, lambda: admin_candidates(state)):
        raise pulumi.RunError(describe_missing_route(missing, "a machine in maintenance mode"))
