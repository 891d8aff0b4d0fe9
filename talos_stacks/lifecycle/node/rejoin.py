"""Give a control plane a new etcd member: remove the old one, erase its data, and wait until the node has joined."""

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd_maintenance
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, ETCD, etcd_voter
from talos_stacks.lifecycle.health.polling import Report, wait
from talos_stacks.lifecycle.health.untested import require_tested
from talos_stacks.lifecycle.node.etcd_member import quorum_lock
from talos_stacks.lifecycle.node.kubernetes_node import operation_context
from talos_stacks.lifecycle.node.leftover_cordons import forgetting_command
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.snapshots.restore import erase_etcd_data


async def rejoin(task: Outage, credentials: Credentials, report: Report) -> None:
    """Rejoin the node, or resume that. This needs no Kubernetes. Raises OperationError."""
    machine, command = task.machine, f"etcd rejoin {task.machine.name}"
    async with (
        operation_context(task.timeout, credentials, report) as (client_pool, wait_options),
        forgetting_command(command, task.control_planes, credentials),
    ):
        await require_tested(client_pool, [machine])
        outage = NodeOutage(task, client_pool, wait_options)
        boot = await outage.calls.current_boot()
        if await _is_only_corrupt_member(task, client_pool):
            message = "removing its corrupt etcd member first, so that Kubernetes can drain the node"
            report(progress.activity(machine, message))
            async with quorum_lock(machine, credentials, wait_options):
                await outage.member.force_remove()
        await outage.member.clear_obsolete_alarms()

        async def erase() -> None:
            await outage.member.force_remove()
            await erase_etcd_data(client_pool, machine, report)

        await outage.take_down_once(command, boot, Disruption.REJOIN, erase)
        await wait([(machine, [API_RESPONDS, ETCD, etcd_voter(())])], credentials, wait_options=wait_options)
        await outage.restore(outage.prior)
        await outage.wait_for_erased_workloads()


async def _is_only_corrupt_member(task: Outage, client_pool: ClientPool) -> bool:
    """Return whether the node has a CORRUPT alarm. Raises OperationError unless the others have intact data for it."""
    overview, name = await etcd_maintenance.collect_report(client_pool, task.control_planes), task.machine.name
    for reason in overview.etcd.member_list_problems():
        raise OperationError(f"{name} was not erased: {reason.message}; {reason.hint}")
    for alarm in overview.damage:
        if overview.owner_of(alarm) != name:
            raise OperationError(f"{name} was not erased, because it could copy damage: {overview.describe(alarm)}")
    return bool(overview.damage)
