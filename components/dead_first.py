"""A control plane that retires leaves at the end of a run. One that is dead leaves first: all else waits for it."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import pulumi

from components.lifecycle import control_planes, end_of
from components.turns import LOOK
from talosapi import Credentials
from talosapi.conditions import ANSWERS
from talosapi.waiting import label, not_ready
from topology import KubeadmNode, Node, Topology


class DeadFirst:
    """Owns that this is done once a run. The end of its membership later finds nothing left to do."""

    def __init__(
        self,
        topology: Topology,
        leaving: Sequence[Node | KubeadmNode],
        credentials: Callable[[], Awaitable[Credentials]],
    ) -> None:
        """Ask nobody yet; ``leaving`` are the control planes that go in this run."""
        self._topology = topology
        self._retiring = [node for node in leaving if isinstance(node, Node)]
        self._credentials = credentials
        self._gone: asyncio.Task[None] | None = None

    async def gone(self) -> None:
        """Wait until etcd has no member that retires and does not answer. Raises Refused."""
        if self._retiring:
            self._gone = self._gone or asyncio.create_task(self._remove())
            await asyncio.shield(self._gone)

    async def _remove(self) -> None:
        from provider.ending import end  # a preview asks no machine
        from provider.membership import Membership

        topology, credentials = self._topology, await self._credentials()
        silent = await not_ready([(node, [ANSWERS]) for node in self._retiring], credentials, patience=LOOK)
        for node in self._retiring:
            if node.name in silent:
                pulumi.log.info(f"{label(node)}: retires and does not answer, so it leaves before anything changes")
                membership = Membership.of(end_of(topology, node, control_planes(topology.controlplanes)))
                await end(membership, credentials, pulumi.log.info)
