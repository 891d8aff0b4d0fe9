"""Remove the cordons that an interrupted or failed update left on nodes that have no change any more."""

from collections.abc import Collection, Sequence

from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.health.polling import Report, WaitOptions
from talos_stacks.lifecycle.node.kubernetes_node import lift_own_cordon, marker_and_cordon, ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

_QUICK_PROBE = WaitOptions(timeout=5)


async def remove_leftover_cordons(
    addresses: Collection[str], control_planes: Sequence[NodeRef], credentials: Credentials, report: Report
) -> None:
    """Uncordon the Nodes at these addresses that have our cordon, unless their Talos upgrade is unfinished.

    If Kubernetes is unreachable, the next update tries again.
    """
    try:
        async with _QUICK_PROBE.client_pool(credentials) as client_pool:
            api = await ready_api(client_pool, control_planes, control_planes[-1], _QUICK_PROBE)
            for node in await nodes.nodes(api):
                if marker_and_cordon(node) != (None, True) or node.addresses.isdisjoint(addresses):
                    continue
                if await lift_own_cordon(api, node):
                    report(f"{node.name}: removed the cordon that an earlier update left")
    except (NotReady, KubernetesError):
        return
