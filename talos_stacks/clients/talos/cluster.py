"""Waiting for the machines of a cluster together: for all of them, or for those that have joined it."""

from collections.abc import Sequence

from talos_stacks.clients.talos import etcd
from talos_stacks.clients.talos.conditions import WORKER, Condition, Unmet, control_plane, first_unmet
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.members import Etcd, Reason, Seat, stranger
from talos_stacks.clients.talos.polling import Patience, all_of, until_met, wait
from talos_stacks.clients.talos.pool import Fleet, Machine


async def wait_cluster(
    planes: Sequence[Machine],
    workers: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait for all machines at once, then until etcd's members are the control planes and all of them vote.

    Those that are ``leaving`` may still be members.

    Raises one NotReady that names every machine that is not ready, or CredentialsError.
    """
    wanted = [(plane, control_plane([peer for peer in planes if peer is not plane])) for plane in planes]
    await wait([*wanted, *((worker, WORKER) for worker in workers)], credentials, patience=patience)
    await wait([(planes[0], [_members_are((*planes, *leaving))])], credentials, patience=patience)


async def wait_others(
    machine: Machine,
    planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait until every other control plane that is a member of etcd is healthy. Raises NotReady.

    A member that is none of the control planes, nor ``leaving``, holds everybody up: it counts for the majority.
    """
    async with patience.fleet(credentials) as fleet:
        others, settled = await _other_members(machine, planes, leaving, fleet, patience)
        if settled and not any(await all_of(first_unmet(fleet, plane, control_plane()) for plane in others)):
            return  # without asking each again about each
        wanted = [(plane, control_plane([peer for peer in others if peer is not plane])) for plane in others]
        await wait(wanted, credentials, patience=patience.over(fleet))


async def wait_to_join(
    machine: Machine, planes: Sequence[Machine], credentials: Credentials, *, patience: Patience
) -> None:
    """Wait until every member of etcd is up and votes, so that another one may join. Raises NotReady.

    One that joins makes the majority larger before it can vote itself, and etcd takes one at a time.
    """

    async def look(fleet: Fleet) -> Unmet | None:
        members = Etcd.of(await etcd.views(fleet, planes))
        others = [seat for seat in members.seats if seat.name != machine.name]
        reasons = [*members.of_the_lists(), *(_holds_up(seat) for seat in others if not _votes(seat))]
        return _unmet("all members of etcd to be up and vote, before another one joins", reasons)

    async with patience.fleet(credentials) as fleet:
        await until_met(machine, lambda: look(fleet), patience)


def _votes(seat: Seat) -> bool:
    return seat.up is True and not seat.member.is_learner


def _holds_up(seat: Seat) -> Reason:
    if seat.up is True:
        return Reason(f"{seat.name} is a learner that does not vote yet", "wait until it votes")
    said = f": {seat.view.said}" if seat.view and seat.view.said else ""
    cure = "bring it back"
    if seat.view and seat.view.answers:
        cure = seat.view.cure or cure
    else:
        cure += f", or, if it is gone for good, take it out on another one: `etcdctl member remove {seat.id}`"
    return Reason(f"{seat.name} is not up{said}", cure)


async def wait_member(
    machine: Machine,
    planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait until a control plane is healthy and every other member that stays has it as a voting one.

    Raises NotReady.
    """
    async with patience.fleet(credentials) as fleet:
        others, _ = await _other_members(machine, planes, leaving, fleet, patience)
    await wait([(machine, control_plane(others))], credentials, patience=patience)


async def _other_members(
    machine: Machine, planes: Sequence[Machine], leaving: Sequence[Machine], fleet: Fleet, patience: Patience
) -> tuple[list[Machine], bool]:
    """Return the other control planes that are members, as those that answer have them.

    With them, whether that is settled: all are up and have the same list, in which all vote.
    """
    others = [plane for plane in planes if plane.name != machine.name]

    async def look() -> Etcd | Unmet:
        members = Etcd.of(await etcd.views(fleet, (*planes, *leaving)))
        reasons = [stranger(seat, members) for seat in members.strangers] if members.seats else [*members.doubts()]
        return _unmet("the etcd members to be control planes of the stack", reasons) or members

    if not others:
        return [], True
    members = await until_met(others[0], look, patience)
    joined = {seat.view.name for seat in members.seats if seat.view and seat.view.has_talos}
    settled = all(map(_votes, members.seats)) and not any(members.of_the_lists())
    return [plane for plane in others if plane.name in joined], settled


def _unmet(waiting_for: str, reasons: Sequence[Reason]) -> Unmet | None:
    if not reasons:
        return None
    cures = dict.fromkeys(reason.cure for reason in reasons if reason.cure)
    return Unmet("; ".join(reason.words for reason in reasons), "; ".join(cures), waiting_for)


def _members_are(planes: Sequence[Machine]) -> Condition:
    """Return the condition that etcd's members are these control planes and no others, and that all of them vote."""
    name = "the etcd members to be the control planes"

    async def look(fleet: Fleet, _: Machine) -> Unmet | None:
        members = Etcd.of(await etcd.views(fleet, planes))
        missing = [Reason(f"{view.name} does not vote: {view.said}", view.cure) for view in members.not_voting]
        return _unmet(name, [*members.doubts()] or missing)

    return Condition(name, look)
