"""Check that PodDisruptionBudgets allow draining, before the first node of an upgrade is changed."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.drain import blocking_budgets
from talos_stacks.clients.talos import Credentials
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

_HINT = "see `kubectl get pdb -A`; add replicas, wait until the pods are ready, or set rollout.drain"


async def wait_for_disruption_budgets(
    to_drain: Sequence[NodeRef], control_planes: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Wait until no budget is used up by unhealthy pods. Raises NotReady, naming those budgets.

    A budget whose pods are all healthy is left to the drain. Longhorn and CloudNativePG relax theirs after the cordon.
    """
    first = to_drain[0]
    addresses = [machine.address for machine in to_drain]

    async def probe() -> Unmet | None:
        try:
            client = await ready_api(client_pool, control_planes, first, wait_options)
            blocking = await blocking_budgets(client, addresses)
        except KubernetesError as error:
            return Unmet(str(error), _HINT, "the list of disruption budgets")
        if degraded := [str(budget) for budget in blocking if budget.is_degraded]:
            return Unmet("; ".join(degraded), _HINT, "disruption budgets to allow a drain")
        if names := join_names((f"{budget.namespace}/{budget.name}" for budget in blocking), limit=3):
            warn(
                wait_options.report,
                f"these disruption budgets allow no eviction although their pods are healthy: {names}; a drain times"
                " out unless their operator relaxes them after the cordon, as Longhorn and CloudNativePG do",
            )
        return None

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(first, probe, wait_options)
