"""Which machines an earlier run has left half way: their Nodes have its marker or its cordon."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.kubernetes_node import ready_api, state_of
from talos_stacks.lifecycle.node.spec import Machine

_LOOK = Patience(timeout=10)


async def nodes_by_address(control_planes: Sequence[Machine], credentials: Credentials) -> dict[str, Node] | None:
    """Return all Nodes; None where Kubernetes does not say."""
    try:
        async with _LOOK.fleet(credentials) as fleet:
            api = await ready_api(fleet, control_planes, control_planes[-1], _LOOK)
            found = await nodes.nodes(api)
    except (NotReady, KubernetesError):
        return None
    return {address: node for node in found for address in node.addresses}


async def unfinished(control_planes: Sequence[Machine], credentials: Credentials) -> set[str]:
    """Return their addresses; none where Kubernetes does not say."""
    found = await nodes_by_address(control_planes, credentials) or {}
    return {address for address, node in found.items() if any(state_of(node))}
