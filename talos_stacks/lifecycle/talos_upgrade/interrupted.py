"""Find the nodes that an interrupted update left half done: their Nodes have the upgrade marker or our cordon."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.health.polling import WaitOptions
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.health.unmet import Unknown
from talos_stacks.lifecycle.node.kubernetes_node import marker_and_cordon, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef


async def nodes_by_address(
    control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions = QUICK_PROBE
) -> dict[str, Node] | Unknown:
    """Return all Nodes by address."""
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            all_nodes = await poll_api(client_pool, control_planes, control_planes[-1], wait_options, nodes.nodes)
    except (NotReady, KubernetesError) as error:
        return Unknown.from_error(error)
    return {address: node for node in all_nodes for address in node.addresses}


async def unfinished(control_planes: Sequence[NodeRef], credentials: Credentials) -> set[str]:
    """Return the addresses of the half-done nodes; none if Kubernetes is unreachable."""
    all_nodes = await nodes_by_address(control_planes, credentials)
    if isinstance(all_nodes, Unknown):
        return set()
    return {address for address, node in all_nodes.items() if any(marker_and_cordon(node))}
