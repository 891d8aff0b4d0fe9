"""Giving a machine a configuration that only a boot takes into use: staged, and rebooted in its turn."""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.polling import CLOSELY, Patience, Report
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.reboot import GoingDown
from talos_stacks.lifecycle.node.spec import Outage, Task


async def configure(release: Outage, configuration: str, credentials: Credentials, report: Report) -> bool:
    """Let the machine keep the configuration, empty it, and reboot it; return whether it was well before.

    It is done when the machine has rebooted, well or not: a configuration that makes it sick has to get on record, or
    taking it back would be no change. A machine that is not well is not drained, for its configuration may be what
    mends it. Raises NotReady, TalosError, KubernetesError, DrainError and Refused.
    """
    patience = Patience(timeout=release.timeout, pace=CLOSELY, report=report)
    async with patience.fleet(credentials) as fleet:
        down = GoingDown(release, MachineNode(release, fleet, patience), credentials, fleet, patience)
        client = await fleet.client(release.machine)
        boot, status = await client.boot_id(), await client.machine_status()
        is_well = status.stage is Stage.RUNNING and status.ready
        async with down.spared(empty=is_well):
            await down.keeps(configuration)
            await down.reboot(boot)
        await down.until_rebooted(boot)
    return is_well


async def let_pods_come(release: Task, credentials: Credentials, patience: Patience) -> bool:
    """Take back the cordon of this run or an earlier one; return False where Kubernetes does not say in time.

    As with Talos's own cordon, that is before the machine is ready: until then Kubernetes keeps pods away by itself.
    """
    async with patience.fleet(credentials) as fleet:
        try:
            await MachineNode(release, fleet, patience).release_cordon()
        except (NotReady, KubernetesError):
            return False
    return True
