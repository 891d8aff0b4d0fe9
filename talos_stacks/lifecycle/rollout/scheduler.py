"""Schedule node updates: control planes one at a time, workers in batches, unhealthy nodes first."""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Collection

from talos_stacks.clients.talos import NotReady
from talos_stacks.health.propagation import SETTLE
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.unhealthy_first import HEAD_START, HealthSurvey
from talos_stacks.once import Once
from talos_stacks.topology import Node, Topology

NodeStep = Callable[[Node], Awaitable[None]]

_SHARED_CHECK_SECONDS = 2.0
"""How long after its start a control plane health check is reused for more workers, unless a slot is released."""


class RolloutStopped(Exception):  # noqa: N818 - the node that stopped the rollout reports the error
    """A node was not changed because another node failed."""


class RolloutScheduler:
    """Hands out rollout slots: one for control planes, and ``rollout.workersAtOnce`` for workers.

    After a node has failed, no further node gets a slot.
    """

    def __init__(self, topology: Topology, probe: HealthProbe, survey: HealthSurvey) -> None:
        self._topology = topology
        self._probe = probe
        self._survey = survey
        self._slots = {
            "controlplane": asyncio.Semaphore(1),
            "worker": asyncio.Semaphore(topology.rollout.workers_at_once),
        }
        self._holders: set[str] = set()
        self._queued = {node.name: asyncio.Event() for node in topology.nodes}
        self._waiting_joiners = 0  # control planes that need the slot to join
        self._joiner_is_waiting = asyncio.Event()
        self._shared_check: asyncio.Task[None] | None = None
        self._shared_check_expiry = 0.0
        self._unhealthy_workers_recovered = Once(self._wait_for_unhealthy_workers)
        self._failed_node: str | None = None

    async def acquire(
        self,
        node: Node,
        prepare: NodeStep | None = None,
        *,
        check_quorum: NodeStep | None = None,
        is_joining: bool = False,
        interrupted: Collection[str] = (),
    ) -> None:
        """Acquire a slot for the node, and wait until the other nodes are healthy.

        An unhealthy control plane does not wait for the others' health, provided that etcd keeps quorum without it.

        Args:
            node: The node to change.
            prepare: Runs last, while the node holds the slot.
            check_quorum: Waits until etcd can do without this control plane. A joining control plane preempts it.
            is_joining: Whether this is the node's first config. A joining control plane always waits for the others.
            interrupted: Nodes with an interrupted upgrade, which go right after the unhealthy ones.

        Raises:
            RolloutStopped: Another node has failed.
            NotReady: The other nodes did not become healthy in time.
        """
        await self.wait_for_predecessors(node, interrupted)
        self._queued[node.name].set()  # No await follows before the node is in the queue, ahead of its followers.
        is_joining = is_joining and node.is_controlplane
        await (self._take_slot_to_join(node) if is_joining else self._take_slot(node))
        try:
            while not await self._wait_for_others(node, check_quorum, is_joining=is_joining):
                self.release(node)
                await self._take_slot(node)
            if prepare:
                await prepare(node)
        except BaseException:
            self.release(node, failed=True)
            raise

    async def release_when_healthy(
        self,
        node: Node,
        *,
        ready: bool = False,
        reconfigured: bool = False,
        before: NodeStep | None = None,
        after: NodeStep | None = None,
    ) -> None:
        """If the node holds a slot, wait until the node is healthy and release the slot. Raises NotReady.

        Args:
            node: The node that has changed.
            ready: Also wait until Talos reports the machine as ready.
            reconfigured: A config was just applied, and Talos may not have acted on it yet.
            before: A wait that precedes the health check.
            after: A wait that follows it.
        """
        if node.name not in self._holders:
            return
        try:
            if reconfigured:
                await asyncio.sleep(SETTLE)
            if before:
                await before(node)
            await self._probe.wait_until_healthy(node)
            if ready:
                await self._probe.wait_until_ready(node)
            if after:
                await after(node)
        except BaseException:
            self.release(node, failed=True)
            raise
        self.release(node)

    def release(self, node: Node, *, failed: bool = False) -> None:
        """Release the node's slot, if it holds one, without a health check. ``failed`` stops the rollout."""
        if node.name not in self._holders:
            return
        self._holders.remove(node.name)
        self._shared_check_expiry = 0.0
        if failed:
            self._failed_node = self._failed_node or node.name
        self._slots[node.machine_type].release()

    async def wait_for_predecessors(self, node: Node, interrupted: Collection[str]) -> None:
        """Wait until the nodes that go before this one have queued for a slot, or their head start is over."""
        for group in await self._survey.predecessors_of(node, interrupted):
            await asyncio.gather(*map(self._wait_until_queued, group))

    async def _wait_until_queued(self, name: str) -> None:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._queued[name].wait(), min(HEAD_START, self._topology.rollout.timeout))
        self._queued[name].set()  # Each node gets only one head start.

    async def _take_slot(self, node: Node) -> None:
        await self._slots[node.machine_type].acquire()
        self._holders.add(node.name)
        if self._failed_node:
            self.release(node)
            raise RolloutStopped(f"{node.name} was not changed because {self._failed_node} failed")

    async def _take_slot_to_join(self, node: Node) -> None:
        """Preempt a holder that is waiting for cluster health, because it may need this node."""
        self._waiting_joiners += 1
        self._joiner_is_waiting.set()
        try:
            await self._take_slot(node)
        finally:
            self._waiting_joiners -= 1
            if not self._waiting_joiners:
                self._joiner_is_waiting.clear()

    async def _wait_for_others(self, node: Node, check_quorum: NodeStep | None, *, is_joining: bool) -> bool:
        """Wait until the other nodes allow the change. Return False if a joining control plane preempts the wait."""
        if not node.is_controlplane:
            await self._wait_as_worker(node)
            return True
        if is_joining:
            await self._probe.wait_for_control_planes(node)
            return True

        async def wait_for_health() -> None:
            await self._wait_as_control_plane(node)
            if check_quorum:
                await check_quorum(node)

        healthy = asyncio.create_task(wait_for_health())
        preempted = asyncio.create_task(self._joiner_is_waiting.wait())
        try:
            await asyncio.wait((healthy, preempted), return_when=asyncio.FIRST_COMPLETED)
            if healthy.done():
                await healthy
            return healthy.done()
        finally:
            healthy.cancel()
            preempted.cancel()

    async def _wait_as_control_plane(self, node: Node) -> None:
        if await self._survey.is_unhealthy(node):
            with contextlib.suppress(NotReady):
                await self._probe.wait_for_quorum(node)
                return
        await self._probe.wait_for_control_planes(node)

    async def _wait_as_worker(self, node: Node) -> None:
        """Workers that arrive together share one check of the control planes, which takes about 60 calls."""
        if self._shared_check is None or (self._shared_check.done() and time.monotonic() > self._shared_check_expiry):
            self._shared_check_expiry = time.monotonic() + _SHARED_CHECK_SECONDS
            self._shared_check = asyncio.create_task(self._probe.wait_for_control_planes(node))
        await asyncio.shield(self._shared_check)
        if not await self._survey.is_unhealthy(node):
            await self._unhealthy_workers_recovered()

    async def _wait_for_unhealthy_workers(self) -> None:
        """Before the first healthy worker changes, make sure that no worker is still down from an earlier update."""
        unhealthy = await self._survey.unhealthy("worker")
        await self._probe.wait_for_workers(worker for worker in self._topology.workers if worker.name in unhealthy)
