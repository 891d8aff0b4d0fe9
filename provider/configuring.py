"""Giving a machine a configuration that only a boot takes into use: staged, and rebooted in its turn."""

import contextlib

from provider.going_down import GoingDown
from provider.node import MachineNode
from provider.observing import Observer
from provider.release import Release
from talosapi import Credentials, NotReady
from talosapi.results import Stage
from talosapi.waiting import CLOSELY, Patience, Report

_LOOK = 5.0  # seconds


async def configure(release: Release, configuration: str, credentials: Credentials, report: Report) -> None:
    """Let the machine keep the configuration, empty it, reboot it, and wait until it runs.

    A machine that is not well is not drained, for its configuration may be what mends it, and is done when it has
    rebooted: what else it lacks, a second reboot would not bring. Raises NotReady, TalosError,
    KubernetesError, DrainError and Refused.
    """
    patience = Patience(timeout=release.timeout, pace=CLOSELY, report=report)
    async with patience.fleet(credentials) as fleet:
        node = MachineNode(release, fleet, patience)
        down = GoingDown(release, node, credentials, fleet, patience)
        client = await fleet.client(release.machine)
        boot, status = await client.boot_id(), await client.machine_status()
        is_well = status.stage is Stage.RUNNING and status.ready
        async with down.spared(empty=is_well):
            await down.keeps(configuration)
            await down.reboot(boot)
        await down.until_rebooted(boot)
        if is_well:
            await Observer(release, fleet, node, patience, adopt=False).until_it_runs()
            await node.release_cordon()


async def let_pods_come(release: Release, credentials: Credentials, report: Report) -> None:
    """Take back the cordon that a killed run left on a machine that was rebooted. Nothing is waited for."""
    patience = Patience(timeout=_LOOK, report=report)
    async with patience.fleet(credentials) as fleet:
        with contextlib.suppress(NotReady):
            await MachineNode(release, fleet, patience).release_cordon()
