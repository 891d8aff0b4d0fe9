"""What is done once, before the first machine of a run is upgraded: images, quorum, disruption budgets, a snapshot."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence

import pulumi

from talos_stacks.clients.talos import Credentials, NotReady, etcd
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.quorum import Step
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.topology import KubeadmNode, Node, Topology

from .etcd_backup import keep_snapshot
from .prepull import pulled


class BeforeUpgrade:
    """Each failure stops the run before anything is changed."""

    def __init__(
        self,
        topology: Topology,
        planes: Sequence[Node | KubeadmNode],
        schematics: Mapping[str, str],
        credentials: Callable[[], Awaitable[Credentials]],
        patience: Patience,
    ) -> None:
        """Ask nobody yet; ``planes`` are all control planes, those that retire too, ``schematics`` the ids by node."""
        self._topology = topology
        self._planes = planes
        self._schematics = schematics
        self._credentials = credentials
        self._patience = patience
        self._done: asyncio.Task[list[str]] | None = None
        self._half_way: asyncio.Task[list[str]] | None = None

    async def done(self) -> list[str]:
        """Return the nodes that an earlier run left half way. Raises ImageMissing, NotReady and SnapshotError."""
        if self._done is None:
            self._done = asyncio.create_task(self._do())
        return await asyncio.shield(self._done)

    async def half_way(self) -> list[str]:
        """Return the same nodes, and do nothing else."""
        if self._half_way is None:
            self._half_way = asyncio.create_task(self._look())
        return await asyncio.shield(self._half_way)

    async def _look(self) -> list[str]:
        from talos_stacks.lifecycle.talos_upgrade.interrupted import unfinished  # a preview asks no machine

        planes = [Machine.of(plane) for plane in self._topology.controlplanes]
        found = await unfinished(planes, await self._credentials())
        return [node.name for node in (*self._topology.nodes, *self._topology.retiring) if str(node.address) in found]

    async def _do(self) -> list[str]:
        topology, credentials = self._topology, await self._credentials()
        runs_it = await pulled(topology, self._schematics, credentials, self._patience)
        changing = [node for node in topology.nodes if runs_it.get(node.name) is False]
        if not changing:
            return []
        planes = [node for node in changing if node.is_controlplane]
        await self._one_may_go_down(planes, credentials)
        half_way = await self.half_way()
        if half_way:  # their pods would use the budgets up
            pulumi.log.info("an earlier run has left a Node cordoned, so budgets are asked by each drain alone")
        else:
            await self._pods_may_go([Machine.of(node) for node in changing], credentials)
        if planes:
            await keep_snapshot(topology, topology.controlplanes, credentials, self._patience, before="upgrade")
        return half_way

    async def _one_may_go_down(self, planes: Sequence[Node], credentials: Credentials) -> None:
        """Wait until etcd can spare one of them; the others are asked in their turn. Raises NotReady."""
        accept, refusals = self._topology.rollout.accept_quorum_loss, []
        waits = [
            asyncio.create_task(
                etcd.wait_until_it_may(
                    Step.GOES_DOWN, plane, self._planes, credentials, patience=self._patience, accept_loss=accept
                )
            )
            for plane in planes
        ]
        try:
            for done in asyncio.as_completed(waits):
                try:
                    await done
                    return
                except NotReady as error:
                    refusals.append(error)
        finally:
            for task in waits:
                task.cancel()
            await asyncio.gather(*waits, return_exceptions=True)
        if refusals:
            raise refusals[0]

    async def _pods_may_go(self, emptied: list[Machine], credentials: Credentials) -> None:
        drain = self._topology.rollout.drain
        if not drain.timeout:
            return
        from talos_stacks.lifecycle.talos_upgrade.disruption_budgets import (
            wait_until_pods_may_go,  # a preview asks no machine
        )

        planes = [Machine.of(plane) for plane in self._topology.controlplanes]
        patience = Patience(timeout=drain.timeout, report=self._patience.report)
        try:
            await wait_until_pods_may_go(emptied, planes, credentials, patience)
        except NotReady as error:
            if drain.on_timeout == "stop":
                raise
            pulumi.log.warn(f"{error}; going on, as the stack file says")
