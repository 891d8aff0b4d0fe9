"""Wipe data disks on a node that stays in the cluster: drain it, wipe and reboot, then uncordon it."""

from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.health.conditions import WORKER, control_plane
from talos_stacks.health.polling import Report, label, wait
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.kubernetes_node import operation_context
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.leftover_cordons import forgetting_command
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import Outage


@dataclass(frozen=True)
class Wipe(Outage):
    """The data disks to wipe on a node, by device name. The system disk is not allowed."""

    disks: tuple[str, ...]


async def wipe(spec: Wipe, credentials: Credentials, report: Report) -> None:
    """Wipe the disks, or resume that, and wait until the node is back and healthy. Raises OperationError."""
    command = " ".join(["wipe", spec.machine.name, *sorted(spec.disks)])
    async with (
        operation_context(spec.timeout, credentials, report) as (client_pool, wait_options),
        forgetting_command(command, spec.control_planes, credentials),
    ):
        outage = NodeOutage(spec, client_pool, wait_options)
        node_reboot = NodeReboot(spec, outage.node, client_pool, wait_options)
        boot = await node_reboot.current_boot()
        await _check_disks(spec, await client_pool.client(spec.machine))

        async def reset() -> None:
            client = await client_pool.client(spec.machine)
            with ignore_lost_connection():
                await client.reset(graceful=False, reboot=True, mode=WipeMode.USER_DISKS, user_disks=spec.disks)

        leases = LeaseGate(spec.control_planes, credentials, wait_options)
        await leases.record(spec.machine)
        try:
            await outage.take_down_once(
                command, boot, Disruption.WIPE, reset, lambda: node_reboot.wait_for_reboot(boot)
            )
        except Exception:
            await leases.abandon(spec.machine)
            raise
        healthy = control_plane() if spec.is_control_plane else WORKER
        await wait([(spec.machine, healthy)], credentials, wait_options=wait_options)
        await leases.wait(spec.machine, has_restarted=True)
        await outage.restore(outage.prior)


async def _check_disks(spec: Wipe, client: Client) -> None:
    wipeable = [disk.device_name for disk in await client.disks() if not (disk.system_disk or disk.readonly)]
    if invalid := [disk for disk in spec.disks if disk not in wipeable]:
        choices = f"its data disks are: {', '.join(wipeable)}" if wipeable else "it has none"
        raise OperationError(f"{label(spec.machine)}: not a writable data disk: {', '.join(invalid)}; {choices}")
