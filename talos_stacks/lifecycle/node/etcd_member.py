"""One control plane's etcd membership: query it, and end it once the quorum check allows that."""

import contextlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from filelock import Timeout

from talos_stacks.clients.talos import Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.core import progress
from talos_stacks.lifecycle.health import etcd, etcd_alarms, quorum, vip
from talos_stacks.lifecycle.health.identity import require_own_member
from talos_stacks.lifecycle.health.members import EtcdCluster, MemberState, NodeView
from talos_stacks.lifecycle.health.polling import WaitOptions, label, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.locks import cluster_lock, release_and_remove
from talos_stacks.lifecycle.node.spec import NodeTask


@asynccontextmanager
async def quorum_lock(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> AsyncIterator[None]:
    """Hold the cluster's lock, from before the quorum check until other checks can see the node going down.

    It stops the program and its provider from each taking down a control plane. Raises NotReady.
    """
    lock = cluster_lock(credentials)

    async def try_lock() -> Unmet | None:
        try:
            lock.acquire()
        except Timeout:
            hint = "run `up` again when that node is back"
            return Unmet("another control plane is about to go down", hint, "the quorum lock")
        return None

    try:
        await poll_until(machine, try_lock, wait_options)
        yield
    finally:
        release_and_remove(lock)


_TRANSIENT = ("unhealthy cluster", "not enough started members", "no leader", "server stopped")
"""etcd removes no member shortly after a membership change or during an election, and the removed member may stop
before it answers."""
_LEAVE_CONDITION = "etcd quorum to allow the node to leave etcd"


class EtcdMembership:
    """The etcd membership of one control plane, according to all of them. Methods raise NotReady and TalosError."""

    def __init__(self, task: NodeTask, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._machine = task.machine
        self._control_planes = tuple(dict.fromkeys((*task.control_planes, task.machine)))
        self._client_pool = client_pool
        self._wait_options = wait_options

    async def is_member(self) -> bool | None:
        """Return whether the node is a member (voter or learner); None if no control plane returns the member list."""
        membership = await self.membership()
        return membership and membership[0]

    async def membership(self) -> tuple[bool, int] | None:
        """Return whether the node is a member, and the number of voters; None without a member list."""
        cluster = EtcdCluster.of(await self._views())
        known = [view for view in cluster.views if view.members is not None]
        return (self._own(cluster) is not None, len(cluster.voters)) if known else None

    async def wait_until_safe_to_leave(self) -> None:
        """Wait until the others have quorum without this node, and every control plane of the stack is a voter.

        A learner needs only the quorum. It has no vote to lose, and keeps the other control planes from joining.
        """

        async def probe() -> Unmet | None:
            views = await self._views()
            decision = quorum.check_quorum(quorum.MemberOperation.LEAVES, self._machine.name, views)
            if decision.allowed and (not decision.non_voters or self._is_learner_in(views)):
                return None
            if decision.is_final:
                hint = f"{decision.hint}; to remove the whole cluster with its data, run `talos-stacks destroy`"
                raise NotReady(label(self._machine), _LEAVE_CONDITION, decision.message, hint)
            hint = decision.hint or "make that control plane a voter first; only one may leave at a time"
            return Unmet(decision.message, hint, _LEAVE_CONDITION)

        await poll_until(self._machine, probe, self._wait_options)

    async def is_learner(self) -> bool:
        return self._is_learner_in(await self._views())

    async def is_healthy(self) -> bool:
        """Return whether the node is a healthy member, which can leave by itself."""
        own = self._own(EtcdCluster.of(await self._views()))
        return own is not None and own.up is True

    async def active_alarm(self) -> str:
        """Return the kind of an alarm with which etcd rejects writes, or "" if none is known."""
        own_first = sorted(self._control_planes, key=lambda node: node != self._machine)
        alarms = await etcd_alarms.active_alarms(self._client_pool, own_first)
        return alarms[0].kind if alarms else ""

    async def clear_obsolete_alarms(self) -> None:
        """Let Kubernetes write again after a member with an alarm was removed."""
        for view in await self._views():
            if view.up and view.has_talos and view.status and etcd_alarms.alarms_in(view.status):
                for kind in await etcd_alarms.clear_obsolete_alarms(await self._client_pool.client(view)):
                    message = f"cleared the {kind} alarm of a former member"
                    self._wait_options.report(progress.notice(self._machine, message))
                return

    async def forfeit_leadership(self) -> None:
        """Transfer leadership to another member. A failure is ignored, because etcd also elects one by itself."""
        with contextlib.suppress(TalosError):
            await (await self._client_pool.client(self._machine)).forfeit_leadership()

    async def hand_off_vip(self) -> None:
        """Move the VIP to another control plane. Call this before anything cuts the member off.

        Talos resigns through the node's own member. Without it, the others wait a minute for its lease to expire.
        """
        peers = [peer for peer in self._control_planes if peer != self._machine]
        if peers:
            await vip.hand_off(self._client_pool, self._machine, self._wait_options, list(filter(has_talos, peers)))

    async def force_remove(self) -> None:
        """Have another member remove this one, which cannot leave by itself."""
        has_handed_off = False

        async def probe() -> Unmet | None:
            nonlocal has_handed_off
            views = await self._views()
            cluster = EtcdCluster.of(views)
            # Without a reliable list, the node may still be a member, and the caller may erase it next.
            if reason := next(cluster.member_list_problems(), None):
                return Unmet(reason.message, reason.hint, "the etcd member list")
            own = self._own(cluster)
            if own is None:
                return None
            require_own_member(self._machine, own.info, self._client_pool.credentials.roster)
            decision = quorum.check_quorum(quorum.MemberOperation.LEAVES, self._machine.name, views)
            if not decision.allowed:
                return Unmet(decision.message, decision.hint, "etcd quorum to allow removing the member")
            if own.view and own.view.responds and own.view.has_talos and not has_handed_off:
                await self.hand_off_vip()
                has_handed_off = True
            up = [view.name for view in cluster.control_planes if view.up]
            peer = next(node for node in self._control_planes if node.name in up and node != self._machine)
            try:
                await (await self._client_pool.client(peer)).remove_member(own.info.id)
            except TalosError as error:
                is_transient = any(phrase in error.message for phrase in _TRANSIENT)
                if error.code not in {Code.NOT_FOUND, *INTERRUPTED} and not is_transient:
                    raise
                return Unmet(error.message, error.hint, "etcd to remove the member")
            return None

        await poll_until(self._machine, probe, self._wait_options)

    async def _views(self) -> list[NodeView]:
        """Query all members. A Talos node that responds counts as known, because it may be newer than the state."""
        views = await etcd.views(self._client_pool, self._control_planes)
        return [replace(view, in_file=view.in_file or (view.responds and view.has_talos)) for view in views]

    def _is_learner_in(self, views: list[NodeView]) -> bool:
        own = self._own(EtcdCluster.of(views))
        return own is not None and own.info.is_learner

    def _own(self, cluster: EtcdCluster) -> MemberState | None:
        return next(
            (member for member in cluster.members if member.view and member.view.name == self._machine.name), None
        )
