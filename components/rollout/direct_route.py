"""Stop an update before its first change if it cannot reach a machine that needs its first config."""

from collections.abc import Collection

import pulumi

from talos_stacks.clients.talos import address_map
from talos_stacks.lifecycle.health.installation import may_reconfigure
from talos_stacks.lifecycle.node.direct_route import (
    check_route_to_new_machines,
    describe_missing_route,
    without_direct_route,
)
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

from ..relay.trust import NodeTrust


async def require_direct_routes(topology: Topology, state: DeployedState, rejoining: Collection[str]) -> None:
    """Raise ``pulumi.RunError`` if a new or replaced node has no direct route.

    A preview contacts no node. Before the first update, it warns if this host's routes do not lead to the nodes.
    """
    is_first_update = not state.nodes and not state.is_bootstrapped
    if pulumi.runtime.is_dry_run():
        if is_first_update and (warning := check_route_to_new_machines(topology)):
            pulumi.log.warn(str(warning))
        return
    if is_first_update:
        address_map.use_route_hint(f"if this computer has no route to the nodes: {topology.platform.route_hint}")
    trust = NodeTrust(topology, state)
    again = {*rejoining, *trust.replaced, *filter(may_reconfigure, state.nodes)}
    new = {node.name for node in topology.nodes if node.name not in state.nodes and trust.is_unconfigured(node)}
    nodes = [node for node in topology.nodes if node.name in again | new and not node.hold]
    if missing := await without_direct_route(nodes, topology, lambda: admin_candidates(state)):
        error = describe_missing_route(missing, "a machine in maintenance mode")
        raise pulumi.RunError(f"{error}\nhint: {topology.platform.route_hint}")
