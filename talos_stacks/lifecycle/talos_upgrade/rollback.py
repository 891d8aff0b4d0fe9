"""Boot the installation that a node ran before an upgrade that has left it unready.

Rollback makes the other boot entry the default and reboots, in any stage. It does not check what that entry holds, so a
second call returns to the first entry (Rollback in v1alpha1_server.go, and revert in the grub and sdboot packages;
Talos 1.10 to 1.14).
"""

from dataclasses import replace

from talos_stacks.clients.talos import Client, Credentials, RebootMode, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.polling import Report, label, wait
from talos_stacks.lifecycle.node.kubernetes_node import operation_context
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed


async def roll_back(task: Outage, failed: tuple[str, str], credentials: Credentials, report: Report) -> None:
    """Roll the node back if it still runs the version and schematic ``failed``. Raises OperationError.

    This returns once the node has left that installation, because it may need another config before it is ready.
    """
    machine = task.machine
    task = replace(task, health_checks=task.health_checks.passed())  # They may fail because of this node.
    async with operation_context(task.timeout, credentials, report) as (client_pool, wait_options):
        outage = NodeOutage(task, client_pool, wait_options)

        async def runs_failed() -> bool:
            await wait([(machine, [API_RESPONDS])], credentials, wait_options=wait_options)
            client = await client_pool.client(machine)
            return is_installed(failed, ((await client.version()).tag, await client.schematic()))

        boot = await outage.calls.current_boot()
        if not await runs_failed():
            return
        report(progress.step(machine, "roll back", f"running {failed[0]}"))
        await outage.take_down(
            Disruption.ROLLBACK,
            lambda: outage.calls.call_until_accepted(lambda client: _request(client, task), unless=boot),
            lambda: outage.calls.wait_for_reboot(boot),
        )
        if await runs_failed():
            raise OperationError(
                f"{label(machine)}: still runs {failed[0]} after its rollback; run `talos-stacks up` again, and if the"
                f" node's other boot entry fails too, run `talos-stacks replace {machine.name}`, which erases it"
            )


async def _request(client: Client, task: Outage) -> None:
    """Never repeat a call that may have arrived. The next boot shows whether it has."""
    try:
        await client.rollback()
    except TalosError as error:
        if not error.may_have_taken_effect:
            raise
    if task.power_cycle:  # Rollback has no reboot mode, but a reboot preempts the one that it has started.
        with ignore_lost_connection():
            await client.reboot(RebootMode.POWERCYCLE)
