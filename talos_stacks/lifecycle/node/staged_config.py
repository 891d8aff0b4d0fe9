"""Apply a machine config that needs a reboot: stage it, drain the node, and reboot it."""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.polling import CLOSELY, Patience, Report
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.reboot import GoingDown
from talos_stacks.lifecycle.node.spec import Outage, Task


async def configure(task: Outage, configuration: str, credentials: Credentials, report: Report) -> bool:
    """Drain the node, stage the config and reboot. Return whether the node was healthy before.

    This succeeds once the node has rebooted, healthy or not: a bad config must reach the Pulumi state, or reverting it
    would be no change. An unhealthy node is not drained, because the new config may be its fix.
    Raises NotReady, TalosError, KubernetesError, DrainError and Refused.
    """
    patience = Patience(timeout=task.timeout, pace=CLOSELY, report=report)
    async with patience.fleet(credentials) as fleet:
        node_reboot = GoingDown(task, MachineNode(task, fleet, patience), credentials, fleet, patience)
        client = await fleet.client(task.machine)
        boot, status = await client.boot_id(), await client.machine_status()
        was_healthy = status.stage is Stage.RUNNING and status.ready
        async with node_reboot.spared(empty=was_healthy):
            await node_reboot.keeps(configuration)
            await node_reboot.reboot(boot)
        await node_reboot.until_rebooted(boot)
    return was_healthy


async def let_pods_come(task: Task, credentials: Credentials, patience: Patience) -> bool:
    """Remove the cordon of this or an earlier update. Return False if Kubernetes is unreachable.

    Like Talos, this uncordons before the node is ready. Kubernetes schedules no pods on an unready Node anyway.
    """
    async with patience.fleet(credentials) as fleet:
        try:
            await MachineNode(task, fleet, patience).release_cordon()
        except (NotReady, KubernetesError):
            return False
    return True
