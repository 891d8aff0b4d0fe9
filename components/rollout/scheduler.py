"""Whose turn it is to change: control planes one at a time, workers in batches, the sick before the healthy."""

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable, Collection, Sequence

from talos_stacks.clients.talos import Credentials, NotReady, etcd
from talos_stacks.clients.talos.cluster import wait_member, wait_others
from talos_stacks.clients.talos.conditions import READY, WORKER, control_plane, unless_in_maintenance
from talos_stacks.clients.talos.polling import Pace, Patience, not_ready, wait
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.propagation import SETTLE
from talos_stacks.clients.talos.quorum import Step
from talos_stacks.topology import KubeadmNode, MachineType, Node, Topology

Gate = Callable[[Node], Awaitable[None]]
LOOK = Patience(timeout=5)
"""How long is looked for what is there, such as machines that are sick."""

LATE = 15
"""How many seconds a healthy machine waits for a sick one to come, which may have no change of its own."""
_FRESH = 2.0
"""Seconds from its start in which a look at the control planes serves late workers, unless a change ends."""


class RolloutStopped(Exception):  # noqa: N818 - the machine that stopped the rollout has the error
    """A machine was not changed, because another one failed."""


class Turns:
    """Owns who changes now, and who stopped the run.

    Machines that are sick at the first change of their role come before the healthy ones: their own change may be what
    fixes them, and a healthy one would wait for them in vain. So do control planes that have not joined: every vote
    more makes the next step safer.
    """

    def __init__(
        self,
        topology: Topology,
        leaving: Sequence[Node | KubeadmNode],
        credentials: Callable[[], Awaitable[Credentials]],
        patience: Patience,
        to_come: Collection[str],
    ) -> None:
        """Begin with nobody changing; ``leaving`` are control planes that retire, ``credentials`` gives os:admin.

        Nodes that are still ``to_come`` in a move from kubeadm are not sick: they cannot come before their turn.
        """
        self._topology = topology
        self._leaving = leaving
        self._present = [node for node in topology.nodes if node.name not in to_come]
        self._credentials = credentials
        self._patience = patience
        self._free = {
            "controlplane": asyncio.Semaphore(1),
            "worker": asyncio.Semaphore(topology.rollout.workers_at_once),
        }
        self._changing: set[str] = set()
        self._joining = 0  # control planes that wait for their turn to join
        self._one_joins = asyncio.Event()
        self._came = {node.name: asyncio.Event() for node in topology.nodes}
        self._sick: dict[MachineType, asyncio.Task[frozenset[str]]] = {}
        self._planes_up: asyncio.Task[None] | None = None
        self._planes_fleet: contextlib.AbstractAsyncContextManager[Fleet] | None = None
        self._planes_up_until = 0.0
        self._workers_up: asyncio.Task[None] | None = None
        self._stopped_by: str | None = None

    async def begin(
        self,
        node: Node,
        ready: Gate | None = None,
        *,
        spared: Gate | None = None,
        joins: bool = False,
        unfinished: Collection[str] = (),
    ) -> None:
        """Take the turn once the others are healthy; ``ready`` then has the machine ready for its change.

        A sick control plane, unless it only ``joins``, waits for no other's health, as long as no vote is lost.
        ``spared`` waits until etcd can spare a control plane, and gives way to one that joins. The machines that an
        earlier run left ``unfinished`` come next after the sick: their pods may be what a budget misses.
        Raises RolloutStopped after a machine that failed, and NotReady.
        """
        await self.let_the_sick_go_first(node, unfinished)
        self._came[node.name].set()  # and it queues before anybody who waits for this does
        joins = joins and node.is_controlplane
        await (self._take_to_join(node) if joins else self._take(node))
        try:
            while not await self._others_are_healthy_first(node, spared, joins=joins):
                self.end(node)
                await self._take(node)
            if ready:
                await ready(node)
        except BaseException:
            self.end(node, failed=True)
            raise

    async def finish(self, node: Node, *, ready: bool = False, reconfigured: bool = False) -> None:
        """Give the turn back, if the machine has one, once it is healthy again. Raises NotReady.

        ``ready``: Talos has to say so too, which it does only of a Node that is ready.
        ``reconfigured``: a configuration was just applied, and Talos may not have acted on it yet.
        """
        if node.name not in self._changing:
            return
        try:
            if reconfigured:
                await asyncio.sleep(SETTLE)
            await self._is_back(node)
            if ready:
                await wait([(node, [READY])], await self._credentials(), patience=self._patience)
        except BaseException:
            self.end(node, failed=True)
            raise
        self.end(node)

    def end(self, node: Node, *, failed: bool = False) -> None:
        """Give the turn back as it is, if the machine has one."""
        if node.name not in self._changing:
            return
        self._changing.remove(node.name)
        self._planes_up_until = 0.0
        if failed:
            self._stopped_by = self._stopped_by or node.name
        self._free[node.machine_type].release()

    async def _take(self, node: Node) -> None:
        """Wait for the turn. Raises RolloutStopped."""
        await self._free[node.machine_type].acquire()
        self._changing.add(node.name)
        if self._stopped_by:
            self.end(node)
            raise RolloutStopped(f"{node.name} was left as it was, because {self._stopped_by} failed")

    async def _take_to_join(self, node: Node) -> None:
        """Have whoever only waits for the others' health give the turn back: it may be this one that is missing."""
        self._joining += 1
        self._one_joins.set()
        try:
            await self._take(node)
        finally:
            self._joining -= 1
            if not self._joining:
                self._one_joins.clear()

    async def _others_are_healthy_first(self, node: Node, spared: Gate | None, *, joins: bool) -> bool:
        """Wait for the others' health; False once another control plane comes to join, which may be what is missing."""
        if not node.is_controlplane:
            await self._worker_may_change(node)
            return True
        if joins:
            await self._control_planes_are_healthy(node)
            return True

        async def may_change() -> None:
            await self._control_plane_may_change(node)
            if spared:
                await spared(node)

        healthy = asyncio.create_task(may_change())
        one_joins = asyncio.create_task(self._one_joins.wait())
        try:
            await asyncio.wait((healthy, one_joins), return_when=asyncio.FIRST_COMPLETED)
            if healthy.done():
                await healthy
            return healthy.done()
        finally:
            healthy.cancel()
            one_joins.cancel()

    async def let_the_sick_go_first(self, node: Node, unfinished: Collection[str]) -> None:
        """Wait until those of its role that come before it have asked for their turn, or are late."""
        sick = await self._sick_of(node.machine_type)
        if node.name not in sick:
            alike = {each.name for each in self._present if each.machine_type == node.machine_type} & {*unfinished}
            await asyncio.gather(*map(self._comes, sick))
            if node.name not in alike:
                await asyncio.gather(*map(self._comes, alike))

    def forget_sick_workers(self) -> None:
        """Look anew before the next turn: much time may have passed since workers began to queue."""
        self._sick.pop("worker", None)

    async def _comes(self, name: str) -> None:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._came[name].wait(), min(LATE, self._patience.timeout))
        self._came[name].set()  # nobody is waited for twice

    async def _sick_of(self, role: MachineType) -> frozenset[str]:
        """Look once a run, before the first change of a machine of that role."""
        if role not in self._sick:
            machines = [node for node in self._present if node.machine_type == role]
            self._sick[role] = asyncio.create_task(self.sick_among(machines))
        return await asyncio.shield(self._sick[role])

    async def sick_among(self, nodes: Sequence[Node]) -> frozenset[str]:
        """Look now, and return the names of those that are not healthy.

        The sick pass gates, so one that is only slow must not count: each gets one more look, without a hurry.
        """
        healthy = {"controlplane": control_plane(), "worker": (unless_in_maintenance(*WORKER),)}
        wanted = [(node, healthy[node.machine_type]) for node in nodes]
        credentials = await self._credentials()
        late = await not_ready(wanted, credentials, patience=LOOK)
        once = Patience(timeout=self._patience.timeout, attempts=1, pace=Pace(first=math.inf))
        return frozenset(await not_ready([each for each in wanted if each[0].name in late], credentials, patience=once))

    async def _control_plane_may_change(self, node: Node) -> None:
        credentials, planes = await self._credentials(), self._topology.controlplanes
        if node.name in await self._sick_of("controlplane"):
            step, accept = Step.GOES_DOWN, self._topology.rollout.accept_quorum_loss
            with contextlib.suppress(NotReady):
                await etcd.wait_until_it_may(
                    step, node, (*planes, *self._leaving), credentials, patience=self._patience, accept_loss=accept
                )
                return
        await self._control_planes_are_healthy(node)

    async def _control_planes_are_healthy(self, node: Node) -> None:
        credentials, planes = await self._credentials(), self._topology.controlplanes
        await wait_others(node, planes, credentials, patience=self._patience, leaving=self._leaving)

    async def _worker_may_change(self, node: Node) -> None:
        """Workers that come together share one look at the control planes: it takes some sixty calls."""
        if self._planes_up is None or (self._planes_up.done() and time.monotonic() > self._planes_up_until):
            self._planes_up_until = time.monotonic() + _FRESH
            self._planes_up = asyncio.create_task(self._look_for_workers(node))
        await asyncio.shield(self._planes_up)
        if node.name not in await self._sick_of("worker"):
            if self._workers_up is None:
                self._workers_up = asyncio.create_task(self._sick_workers_are_up())
            await asyncio.shield(self._workers_up)

    async def _look_for_workers(self, node: Node) -> None:
        """With one fleet for the whole run: each new one has every control plane sign an administrator's identity."""
        credentials, planes = await self._credentials(), self._topology.controlplanes
        self._planes_fleet = self._planes_fleet or self._patience.fleet(credentials)
        async with self._planes_fleet as fleet:
            await wait_others(node, planes, credentials, patience=self._patience.over(fleet), leaving=self._leaving)

    async def _sick_workers_are_up(self) -> None:
        """Once a run, before its first change of a healthy worker: none is down from an earlier run any more."""
        sick = await self._sick_of("worker")
        wanted = [
            (worker, [unless_in_maintenance(*WORKER)]) for worker in self._topology.workers if worker.name in sick
        ]
        await wait(wanted, await self._credentials(), patience=self._patience)

    async def _is_back(self, node: Node) -> None:
        credentials, patience = await self._credentials(), self._patience
        if node.is_controlplane:
            await wait_member(node, self._topology.controlplanes, credentials, patience=patience, leaving=self._leaving)
        else:
            await wait([(node, WORKER)], credentials, patience=patience)
