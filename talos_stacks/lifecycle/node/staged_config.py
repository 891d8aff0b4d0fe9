"""Apply a machine config that needs a reboot: stage it, drain the node, and reboot it."""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.lifecycle.health.polling import FAST_BACKOFF, Report, WaitOptions
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.outage import NodeOutage
from talos_stacks.lifecycle.node.spec import NodeTask, Outage, PriorState


async def stage_and_reboot(
    task: Outage, configuration: str, credentials: Credentials, report: Report, *, has_cluster: bool = True
) -> PriorState:
    """Drain the node, stage the config and reboot. Return the node's state before.

    This succeeds once the node has rebooted, healthy or not: a bad config must reach the Pulumi state, or reverting it
    would be no change.
    Raises NotReady, TalosError, KubernetesError, DrainError and OperationError.
    """
    wait_options = WaitOptions(timeout=task.timeout, backoff=FAST_BACKOFF, report=report)
    async with wait_options.client_pool(credentials) as client_pool:
        outage = NodeOutage(task, client_pool, wait_options, has_cluster=has_cluster)
        return await outage.reboot(await outage.calls.current_boot(), configuration)


async def uncordon_node(
    task: NodeTask, credentials: Credentials, wait_options: WaitOptions, *, is_starting: bool = False
) -> bool:
    """Remove the cordon of this or an earlier update. Return False if it may still be there.

    That is so if Kubernetes is unreachable, or if the node ``is_starting`` and has to stay out of the load balancers.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            return await MachineNode(task, client_pool, wait_options).release_cordon(is_starting=is_starting)
        except (NotReady, KubernetesError):
            return False
