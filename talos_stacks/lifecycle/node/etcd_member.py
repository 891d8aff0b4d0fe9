"""The seat of one control plane in etcd: whether it has one, and how it gives it up by the arithmetic of the quorum."""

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
_WAITING = "a majority of etcd that lets it leave"


class EtcdSeat:
    """Asks all control planes. Methods raise NotReady and TalosError."""

    def __init__(self, task: Task, fleet: Fleet, patience: Patience) -> None:
        """Ask nobody yet."""
        self._machine = task.machine
        self._planes = tuple(dict.fromkeys((*task.control_planes, task.machine)))
        self._fleet = fleet
        self._patience = patience

    async def taken(self) -> bool | None:
        """Tell whether it is a member, a learner too; None where no control plane says who the members are."""
        membership = await self.membership()
        return membership and membership[0]

    async def membership(self) -> tuple[bool, int] | None:
        """Tell whether it is a member, and how many vote; None where no control plane says who the members are."""
        found = Etcd.of(await self._views())
        known = [view for view in found.views if view.members is not None]
        return (self._own(found) is not None, len(found.voters)) if known else None

    async def until_it_may_leave(self) -> None:
        """Wait until the others have a majority without it, and all control planes that there shall be vote."""

        async def look() -> Unmet | None:
            decision = quorum.may(quorum.Step.LEAVES, self._machine.name, await self._views())
            if decision.yes and not decision.lacking:
                return None
            if decision.lasting:
                raise NotReady(label(self._machine), _WAITING, decision.words, _cure(decision.cure))
            cure = decision.cure or "get it to vote first: one control plane leaves at a time"
            return Unmet(decision.words, cure, _WAITING)

        await until_met(self._machine, look, self._patience)

    async def works(self) -> bool:
        """Tell whether it is a member that works, and can leave by itself."""
        own = self._own(Etcd.of(await self._views()))
        return own is not None and own.up is True

    async def forfeit_leadership(self) -> None:
        """Let etcd elect another leader now. It is a courtesy: without it etcd does so by itself."""
        with contextlib.suppress(TalosError):
            await (await self._fleet.client(self._machine)).forfeit_leadership()

    async def be_removed(self) -> None:
        """Let the others remove it, as it cannot leave by itself any more."""

        async def look() -> Unmet | None:
            views = await self._views()
            found = Etcd.of(views)
            own = self._own(found)
            if own is None:
                return None
            decision = quorum.may(quorum.Step.LEAVES, self._machine.name, views)
            if not decision.yes:
                return Unmet(decision.words, decision.cure, "a majority of etcd that removes it")
            up = [view.name for view in found.planes if view.up]
            asked = next(plane for plane in self._planes if plane.name in up and plane != self._machine)
            try:
                await (await self._fleet.client(asked)).remove_member(own.member.id)
            except TalosError as error:
                if error.code not in {Code.NOT_FOUND, *CUT_OFF} and not any(
                    word in error.message for word in _TRANSIENT
                ):
                    raise
                return Unmet(error.message, error.cure, "etcd to let it go")
            return None

        await until_met(self._machine, look, self._patience)

    async def _views(self) -> list[View]:
        """Ask all. A member that answers counts as one of the cluster: the record may be older than it."""
        views = await etcd.views(self._fleet, self._planes)
        return [replace(view, in_file=view.in_file or view.answers) for view in views]

    def _own(self, found: Etcd) -> Seat | None:
        return next((seat for seat in found.seats if seat.view and seat.view.name == self._machine.name), None)


def _cure(cure: str) -> str:
    return f"{cure}; a whole cluster is ended by `talos-stacks destroy`"
