"""Check that PodDisruptionBudgets allow draining, before the first node of an upgrade is changed."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, budgets
from talos_stacks.clients.talos import Credentials
from talos_stacks.health.conditions import Unmet
from talos_stacks.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

_HINT = "see `kubectl get pdb -A`; add replicas, wait until the pods are ready, or set rollout.drain"


async def wait_for_disruption_budgets(
    to_drain: Sequence[NodeRef], control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Wait until every budget allows an eviction from these nodes. Raises NotReady, naming the blocking budgets."""
    first = to_drain[0]
    addresses = [machine.address for machine in to_drain]

    async def probe() -> Unmet | None:
        try:
            client = await ready_api(client_pool, control_planes, first, wait_options)
            blocking = await budgets.blocking_budgets(client, addresses)
        except KubernetesError as error:
            return Unmet(str(error), _HINT, "the list of disruption budgets")
        if not blocking:
            return None
        return Unmet("; ".join(map(str, blocking)), _HINT, "disruption budgets to allow a drain")

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(first, probe, wait_options)
