"""Find the nodes that an interrupted update left half done: their Nodes have the upgrade marker or our cordon."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.kubernetes_node import ready_api, state_of
from talos_stacks.lifecycle.node.spec import Machine

_QUICK_PROBE = Patience(timeout=10)


async def nodes_by_address(control_planes: Sequence[Machine], credentials: Credentials) -> dict[str, Node] | None:
    """Return all Nodes by address, or None if Kubernetes is unreachable."""
    try:
        async with _QUICK_PROBE.fleet(credentials) as fleet:
            api = await ready_api(fleet, control_planes, control_planes[-1], _QUICK_PROBE)
            all_nodes = await nodes.nodes(api)
    except (NotReady, KubernetesError):
        return None
    return {address: node for node in all_nodes for address in node.addresses}


async def unfinished(control_planes: Sequence[Machine], credentials: Credentials) -> set[str]:
    """Return the addresses of the half-done nodes; none if Kubernetes is unreachable."""
    all_nodes = await nodes_by_address(control_planes, credentials) or {}
    return {address for address, node in all_nodes.items() if any(state_of(node))}
