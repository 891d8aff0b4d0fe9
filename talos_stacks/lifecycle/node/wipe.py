"""Wipe data disks on a node that stays in the cluster: drain it, wipe and reboot, then uncordon it."""

from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.health.conditions import WORKER, control_plane, rebooted
from talos_stacks.health.polling import Report, label, wait
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import Outage


@dataclass(frozen=True)
class Wipe(Outage):
    """The data disks to wipe on a node, by device name. The system disk is not allowed."""

    disks: tuple[str, ...]


async def wipe(spec: Wipe, credentials: Credentials, report: Report) -> None:
    """Wipe the disks, and wait until the node is back and healthy. Raises OperationError."""
    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        client = await client_pool.client(spec.machine)
        await _check_disks(spec, client)
        node = MachineNode(spec, client_pool, wait_options)
        node_reboot = NodeReboot(spec, node, client_pool, wait_options)
        boot = await client.boot_id()
        async with node_reboot.drained():
            with ignore_lost_connection():
                await client.reset(graceful=False, reboot=True, mode=WipeMode.USER_DISKS, user_disks=spec.disks)
        healthy = control_plane() if spec.is_control_plane else WORKER
        await wait([(spec.machine, [rebooted(boot), *healthy])], credentials, wait_options=wait_options)
        await node.release_cordon()
        await node.wait_for_recovery()


async def _check_disks(spec: Wipe, client: Client) -> None:
    wipeable = [disk.device_name for disk in await client.disks() if not (disk.system_disk or disk.readonly)]
    if invalid := [disk for disk in spec.disks if disk not in wipeable]:
        choices = f"its data disks are: {', '.join(wipeable)}" if wipeable else "it has none"
        raise OperationError(f"{label(spec.machine)}: not a writable data disk: {', '.join(invalid)}; {choices}")
