"""Wiping disks of one machine that stays in the cluster: its pods move away, it reboots, and takes pods again."""

from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.conditions import WORKER, control_plane, rebooted
from talos_stacks.clients.talos.errors import may_be_heard
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.clients.talos.polling import Report, label, wait
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, at_work
from talos_stacks.lifecycle.node.reboot import GoingDown
from talos_stacks.lifecycle.node.spec import Outage


@dataclass(frozen=True)
class Wipe(Outage):
    """Disks of a machine by name, none of which Talos is installed on."""

    disks: tuple[str, ...]


async def wipe(wanted: Wipe, credentials: Credentials, report: Report) -> None:
    """Wipe, and wait until the machine is back and healthy. Raises Refused."""
    async with at_work(wanted.timeout, credentials, report) as (fleet, patience):
        client = await fleet.client(wanted.machine)
        await _check(wanted, client)
        node = MachineNode(wanted, fleet, patience)
        down = GoingDown(wanted, node, credentials, fleet, patience)
        boot = await client.boot_id()
        async with down.spared():
            with may_be_heard():
                await client.reset(graceful=False, reboot=True, mode=WipeMode.USER_DISKS, user_disks=wanted.disks)
        healthy = control_plane() if wanted.is_control_plane else WORKER
        await wait([(wanted.machine, [rebooted(boot), *healthy])], credentials, patience=patience)
        await node.release_cordon()


async def _check(wanted: Wipe, client: Client) -> None:
    wipeable = [disk.device_name for disk in await client.disks() if not (disk.system_disk or disk.readonly)]
    if wrong := [disk for disk in wanted.disks if disk not in wipeable]:
        there = f"there are: {', '.join(wipeable)}" if wipeable else "there is none"
        raise Refused(f"{label(wanted.machine)}: {', '.join(wrong)} is no disk beside that of Talos; {there}")
