"""One control plane's etcd membership: query it, and end it once the quorum check allows that."""

import contextlib
from dataclasses import replace

from talos_stacks.clients.talos import Code, NotReady, TalosError, etcd, quorum
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.errors import CUT_OFF
from talos_stacks.clients.talos.members import Etcd, Seat, View
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.node.spec import Task

_TRANSIENT = ("unhealthy cluster", "not enough started members", "no leader", "server stopped")
"""etcd removes no member shortly after a membership change or during an election, and the removed member may stop
before it answers."""
_LEAVE_CONDITION = "etcd quorum to allow the node to leave etcd"


class EtcdSeat:
    """The etcd membership of one control plane, according to all of them. Methods raise NotReady and TalosError."""

    def __init__(self, task: Task, fleet: Fleet, patience: Patience) -> None:
        self._machine = task.machine
        self._control_planes = tuple(dict.fromkeys((*task.control_planes, task.machine)))
        self._fleet = fleet
        self._patience = patience

    async def taken(self) -> bool | None:
        """Return whether the node is a member (voter or learner); None if no control plane returns the member list."""
        membership = await self.membership()
        return membership and membership[0]

    async def membership(self) -> tuple[bool, int] | None:
        """Return whether the node is a member, and the number of voters; None without a member list."""
        cluster = Etcd.of(await self._views())
        known = [view for view in cluster.views if view.members is not None]
        return (self._own(cluster) is not None, len(cluster.voters)) if known else None

    async def until_it_may_leave(self) -> None:
        """Wait until the others have quorum without this node, and every control plane of the stack is a voter."""

        async def probe() -> Unmet | None:
            decision = quorum.may(quorum.Step.LEAVES, self._machine.name, await self._views())
            if decision.yes and not decision.lacking:
                return None
            if decision.lasting:
                hint = f"{decision.cure}; to remove the whole cluster, run `talos-stacks destroy`"
                raise NotReady(label(self._machine), _LEAVE_CONDITION, decision.words, hint)
            cure = decision.cure or "make that control plane a voter first; only one may leave at a time"
            return Unmet(decision.words, cure, _LEAVE_CONDITION)

        await until_met(self._machine, probe, self._patience)

    async def works(self) -> bool:
        """Return whether the node is a healthy member, which can leave by itself."""
        own = self._own(Etcd.of(await self._views()))
        return own is not None and own.up is True

    async def forfeit_leadership(self) -> None:
        """Transfer leadership to another member. A failure is ignored, because etcd also elects one by itself."""
        with contextlib.suppress(TalosError):
            await (await self._fleet.client(self._machine)).forfeit_leadership()

    async def be_removed(self) -> None:
        """Have another member remove this one, which cannot leave by itself."""

        async def probe() -> Unmet | None:
            views = await self._views()
            cluster = Etcd.of(views)
            own = self._own(cluster)
            if own is None:
                return None
            decision = quorum.may(quorum.Step.LEAVES, self._machine.name, views)
            if not decision.yes:
                return Unmet(decision.words, decision.cure, "etcd quorum to allow removing the member")
            up = [view.name for view in cluster.planes if view.up]
            peer = next(node for node in self._control_planes if node.name in up and node != self._machine)
            try:
                await (await self._fleet.client(peer)).remove_member(own.member.id)
            except TalosError as error:
                is_transient = any(phrase in error.message for phrase in _TRANSIENT)
                if error.code not in {Code.NOT_FOUND, *CUT_OFF} and not is_transient:
                    raise
                return Unmet(error.message, error.cure, "etcd to remove the member")
            return None

        await until_met(self._machine, probe, self._patience)

    async def _views(self) -> list[View]:
        """Query all members. Any that responds counts as known, because it may be newer than the Pulumi state."""
        views = await etcd.views(self._fleet, self._control_planes)
        return [replace(view, in_file=view.in_file or view.answers) for view in views]

    def _own(self, cluster: Etcd) -> Seat | None:
        return next(
            (member for member in cluster.seats if member.view and member.view.name == self._machine.name), None
        )
