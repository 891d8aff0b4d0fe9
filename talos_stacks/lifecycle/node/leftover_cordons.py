"""Remove the cordons that an interrupted or failed update left on nodes that have no change any more."""

from collections.abc import Collection, Sequence

from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Report, WaitOptions
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import marker_and_cordon, ready_api
from talos_stacks.lifecycle.node.spec import Machine

_QUICK_PROBE = WaitOptions(timeout=5)


async def remove_leftover_cordons(
    addresses: Collection[str], control_planes: Sequence[Machine], credentials: Credentials, report: Report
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
                # `kubectl uncordon` leaves our annotation, and the user may have cordoned the Node again since.
                if not node.unschedulable or node.has_foreign_cordon(CORDON):
                    await nodes.annotate(api, node.name, {CORDON: None})
                else:
                    await nodes.uncordon(api, node.name, CORDON)
                    report(f"{node.name}: removed the cordon that an earlier update left")
    except (NotReady, KubernetesError):
        return
