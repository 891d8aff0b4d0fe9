"""Health gates that span several nodes: the whole cluster, or the control planes that have joined etcd."""

from collections.abc import Sequence

from talos_stacks.clients.talos import etcd
from talos_stacks.clients.talos.conditions import (
    WORKER,
    Condition,
    Unmet,
    control_plane,
    control_plane_checks,
    first_unmet,
)
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.members import Etcd, Reason, Seat, stranger
from talos_stacks.clients.talos.polling import Patience, all_of, until_met, wait
from talos_stacks.clients.talos.pool import Fleet, Machine


async def wait_cluster(
    control_planes: Sequence[Machine],
    workers: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait until all nodes are healthy, then until the etcd members are exactly the control planes and all vote.

    Nodes in ``leaving`` may still be members. Raises CredentialsError, or one NotReady that names every unready node.
    """
    checks = control_plane_checks(control_planes)
    await wait([*checks, *((worker, WORKER) for worker in workers)], credentials, patience=patience)
    await wait([(control_planes[0], [_members_are((*control_planes, *leaving))])], credentials, patience=patience)


async def wait_others(
    machine: Machine,
    control_planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait until every other control plane that is an etcd member is healthy. Raises NotReady.

    A member that is neither a control plane of the stack nor in ``leaving`` blocks, because it counts toward quorum.
    """
    async with patience.fleet(credentials) as fleet:
        others, settled = await _other_members(machine, control_planes, leaving, fleet, patience)
        if settled and not any(await all_of(first_unmet(fleet, node, control_plane()) for node in others)):
            return  # the lists agree, so there is no need to ask every member about every other
        await wait(control_plane_checks(others), credentials, patience=patience.over(fleet))


async def wait_to_join(
    machine: Machine, control_planes: Sequence[Machine], credentials: Credentials, *, patience: Patience
) -> None:
    """Wait until every etcd member is up and voting, so that another may join. Raises NotReady.

    A joining member raises the quorum before it can vote, and etcd accepts only one learner at a time.
    """

    async def probe(fleet: Fleet) -> Unmet | None:
        cluster = Etcd.of(await etcd.views(fleet, control_planes))
        others = [member for member in cluster.seats if member.name != machine.name]
        reasons = [
            *cluster.of_the_lists(),
            *(_join_blocker(member) for member in others if not _is_healthy_voter(member)),
        ]
        return _unmet("all etcd members to be up and voting before another joins", reasons)

    async with patience.fleet(credentials) as fleet:
        await until_met(machine, lambda: probe(fleet), patience)


def _is_healthy_voter(member: Seat) -> bool:
    return member.up is True and not member.member.is_learner


def _join_blocker(member: Seat) -> Reason:
    if member.up is True:
        return Reason(f"{member.name} is still a learner", "wait until it is promoted")
    detail = f": {member.view.said}" if member.view and member.view.said else ""
    cure = "bring the node back"
    if member.view and member.view.answers:
        cure = member.view.cure or cure
    else:
        cure += f", or, if it is permanently lost, run `etcdctl member remove {member.id}` on another member"
    return Reason(f"{member.name} is not up{detail}", cure)


async def wait_member(
    machine: Machine,
    control_planes: Sequence[Machine],
    credentials: Credentials,
    *,
    patience: Patience,
    leaving: Sequence[Machine] = (),
) -> None:
    """Wait until a control plane is healthy and every remaining member lists it as a voter. Raises NotReady."""
    async with patience.fleet(credentials) as fleet:
        others, _ = await _other_members(machine, control_planes, leaving, fleet, patience)
    await wait([(machine, control_plane(others))], credentials, patience=patience)


async def _other_members(
    machine: Machine, control_planes: Sequence[Machine], leaving: Sequence[Machine], fleet: Fleet, patience: Patience
) -> tuple[list[Machine], bool]:
    """Return the other control planes that are etcd members, and whether the membership is settled.

    It is settled if all members are up, all vote, and all report the same member list.
    """
    others = [node for node in control_planes if node.name != machine.name]

    async def probe() -> Etcd | Unmet:
        cluster = Etcd.of(await etcd.views(fleet, (*control_planes, *leaving)))
        reasons = [stranger(member, cluster) for member in cluster.strangers] if cluster.seats else [*cluster.doubts()]
        return _unmet("the etcd members to be control planes of the stack", reasons) or cluster

    if not others:
        return [], True
    cluster = await until_met(others[0], probe, patience)
    joined = {member.view.name for member in cluster.seats if member.view and member.view.has_talos}
    settled = all(map(_is_healthy_voter, cluster.seats)) and not any(cluster.of_the_lists())
    return [node for node in others if node.name in joined], settled


def _unmet(waiting_for: str, reasons: Sequence[Reason]) -> Unmet | None:
    if not reasons:
        return None
    cures = dict.fromkeys(reason.cure for reason in reasons if reason.cure)
    return Unmet("; ".join(reason.words for reason in reasons), "; ".join(cures), waiting_for)


def _members_are(control_planes: Sequence[Machine]) -> Condition:
    """Return the condition that the etcd members are exactly these control planes, and that all of them vote."""
    name = "the etcd members to be the control planes"

    async def probe(fleet: Fleet, _: Machine) -> Unmet | None:
        cluster = Etcd.of(await etcd.views(fleet, control_planes))
        missing = [Reason(f"{view.name} is not a voter: {view.said}", view.cure) for view in cluster.not_voting]
        return _unmet(name, [*cluster.doubts()] or missing)

    return Condition(name, probe)
