"""Prepare a Talos upgrade: pull the images, check quorum and disruption budgets, and take an etcd snapshot."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

import pulumi

from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.core.concurrency import Once
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.workload.spec import is_skipped
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart
from .etcd_backup import back_up_etcd
from .prepull import pull_installers

if TYPE_CHECKING:
    from talos_stacks.lifecycle.node.open_records import OpenRecords


class UpgradePreflight(RolloutPart):
    """Runs once per update, before the first node is upgraded. A failure stops the update before any node changes."""

    def __init__(self, context: RolloutContext, probe: HealthProbe) -> None:
        super().__init__(context)
        self._probe = probe
        self._records = Once(self._read_records)

    async def run(self) -> list[str]:
        """Run the preflight, and return the nodes with an interrupted upgrade.

        Raises InstallerPullError, NotReady and SnapshotError.
        """
        topology, credentials = self._topology, await self._credentials()
        is_up_to_date = await pull_installers(topology, self._schematics, credentials, self._wait_options)
        outdated = [node for node in topology.nodes if is_up_to_date.get(node.name) is False]
        if not outdated:
            return []
        control_planes = [node for node in outdated if node.is_controlplane]
        if control_planes:
            await self._wait_until_one_can_reboot(control_planes, credentials)
        if not (await self._records()).records:  # Earlier damage may have used up the budgets. Each drain checks them.
            await self._wait_for_disruption_budgets([NodeRef.of(node) for node in outdated], credentials)
        if control_planes:
            await back_up_etcd(topology, topology.controlplanes, credentials, self._wait_options, before="upgrade")
        return await self.interrupted()

    async def interrupted(self) -> list[str]:
        """Return the nodes with an interrupted upgrade, without running the preflight."""
        from talos_stacks.lifecycle.node.open_records import Work  # not needed in a preview

        return sorted((await self._records()).names_with(Work.UPGRADE, Work.DRAIN))

    async def _read_records(self) -> "OpenRecords":
        """Without an answer, nodes only lose their head start, and the end of the update looks again."""
        from talos_stacks.lifecycle.node.open_records import OpenRecords, read_open_records

        nodes = (*self._topology.nodes, *self._topology.retiring)
        records = await read_open_records(nodes, self._topology.controlplanes, await self._credentials())
        return OpenRecords.of((), ()) if isinstance(records, Unknown) else records

    async def _wait_until_one_can_reboot(self, nodes: Sequence[Node], credentials: Credentials) -> None:
        """Wait until any of the control planes passes the quorum check. Each is checked again before its reboot."""
        async with self._wait_options.client_pool(credentials) as client_pool:
            await etcd.reject_removed_members(client_pool, nodes, await etcd.views(client_pool, self._control_planes))
        checks = [asyncio.create_task(self._probe.wait_for_quorum(node)) for node in nodes]
        errors = []
        try:
            for check in asyncio.as_completed(checks):
                try:
                    await check
                    return
                except NotReady as error:
                    errors.append(error)
        finally:
            for task in checks:
                task.cancel()
            await asyncio.gather(*checks, return_exceptions=True)
        raise errors[0]

    async def _wait_for_disruption_budgets(self, nodes: list[NodeRef], credentials: Credentials) -> None:
        drain = self._topology.rollout.drain
        if not drain.timeout or is_skipped():
            return
        # not needed in a preview
        from talos_stacks.lifecycle.talos_upgrade.disruption_budgets import wait_for_disruption_budgets

        control_planes = [NodeRef.of(node) for node in self._topology.controlplanes]
        wait_options = WaitOptions(timeout=drain.timeout, report=self._wait_options.report)
        try:
            await wait_for_disruption_budgets(nodes, control_planes, credentials, wait_options)
        except NotReady as error:
            if drain.on_timeout == "stop":
                raise
            pulumi.log.warn(f"{error}; continuing, because rollout.drain.onTimeout is continue")
