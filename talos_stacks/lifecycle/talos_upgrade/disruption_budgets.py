"""Whether disruption budgets let pods go, asked before the first machine of an upgrade is installed."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, budgets
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine

_CURE = "`kubectl get pdb -A` shows them; add replicas, wait until pods are ready, or set rollout.drain"


async def wait_until_pods_may_go(
    emptied: Sequence[Machine], control_planes: Sequence[Machine], credentials: Credentials, patience: Patience
) -> None:
    """Wait until every budget lets a pod go from the machines. Raises NotReady, which names those that do not."""
    first = emptied[0]
    addresses = [machine.address for machine in emptied]

    async def look() -> Unmet | None:
        try:
            client = await ready_api(fleet, control_planes, first, patience)
            found = await budgets.used_up(client, addresses)
        except KubernetesError as error:
            return Unmet(str(error), _CURE, "disruption budgets to be known")
        if not found:
            return None
        return Unmet("; ".join(map(str, found)), _CURE, "disruption budgets that let its pods go")

    async with patience.fleet(credentials) as fleet:
        await until_met(first, look, patience)
