"""The quorum check: decide from the nodes' views whether a control plane may go down or leave etcd. Makes no calls.

An unknown state never counts as safe. If a control plane does not respond or the member lists differ, every operation
that could cost a vote is blocked.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum

from talos_stacks.clients.talos.pool import Addressable, is_retiring
from talos_stacks.findings import plural
from talos_stacks.lifecycle.health.members import EtcdCluster, MemberState, NodeView, Reason, rejoin_command

ACCEPT = "rollout.acceptQuorumLoss"
"""The stack file key that lets one of two control planes go down."""
ACCEPT_HINT = f"if two are intended, set {ACCEPT}: true; etcd then stops while one of them is down"


class MemberOperation(Enum):
    """An operation that takes a member away from etcd. The values appear in messages."""

    GOES_DOWN = "go down"
    """The node reboots or stops, and comes back with its data."""
    LEAVES = "leave etcd"
    """The node is removed from the member list."""


@dataclass(frozen=True)
class Decision:
    """The result of a quorum check.

    Attributes:
        allowed: The operation is allowed.
        message: The vote count, and the reasons for a rejection. ``hint`` is the hint for those.
        non_voters: Names the control planes in the stack file that are not voters, even if the operation is allowed.
        is_final: Waiting will not change the rejection.
        while_down: Allowed only because this member does not serve, while other members are down too.
    """

    allowed: bool
    message: str
    hint: str = ""
    non_voters: str = ""
    is_final: bool = False
    while_down: bool = False


def check_quorum(step: MemberOperation, name: str, views: Sequence[NodeView], *, accept_loss: bool = False) -> Decision:
    """Decide whether the named node may go down or leave now.

    ``accept_loss`` means that the stack has two control planes and accepts that etcd stops while one is down.
    """
    etcd = EtcdCluster.of(views)
    own = _find_member(etcd, name)
    non_voters = _describe_non_voters(etcd)
    message = _describe_votes(step, name, own, etcd)
    if non_voters:
        message += f"; {non_voters}"

    # 1. A node may always go down if that cannot make things worse.
    if step is MemberOperation.GOES_DOWN and _is_etcd_stopped(name, views):
        message += f"; etcd is not running on {name}, so no vote is lost"
        return Decision(True, message, while_down=_may_others_be_down(own, etcd))
    if step is MemberOperation.GOES_DOWN and _is_leaderless(views):
        # No machine is left to bring back, so only a reboot or another config can restore quorum.
        return Decision(True, f"{message}; all members run without a leader, so no quorum is lost", while_down=True)

    # 2. Otherwise the state of the other members must be known, and the vote count must allow the operation.
    doubts = _doubts(step, name, own, etcd)
    reasons = [*doubts, *_objections(step, own, etcd, accept_loss)]
    if not reasons:
        return Decision(True, message, non_voters=non_voters)

    # 3. Waiting can lift a rejection only while something is unknown, down or joining.
    is_final = not doubts and _is_complete_and_up(etcd)
    messages = [message, *(reason.message for reason in reasons)]
    hints = dict.fromkeys(reason.hint for reason in reasons if reason.hint)
    return Decision(False, "; ".join(messages), hint="; ".join(hints), non_voters=non_voters, is_final=is_final)


def is_outage_accepted(control_planes: Iterable[Addressable], *, accept_loss: bool) -> bool:
    """Return whether etcd may stop while one control plane is down: there is one, or two with ``accept_loss``.

    A retiring node does not count, because it may have left etcd. A ``NodeView`` counts, because it was observed.
    """
    count = sum(not is_retiring(machine) for machine in control_planes)
    return count == 1 or (count == 2 and accept_loss)


def majority(voters: int) -> int:
    return voters // 2 + 1


def _find_member(etcd: EtcdCluster, name: str) -> MemberState | None:
    return next((member for member in etcd.members if member.name == name), None)


def _other_voters(own: MemberState | None, etcd: EtcdCluster) -> list[MemberState]:
    return [member for member in etcd.voters if member is not own]


def _count_up(members: Sequence[MemberState]) -> int:
    """A member whose state is unknown counts as down."""
    return sum(member.up is True for member in members)


def _is_etcd_stopped(name: str, views: Sequence[NodeView]) -> bool:
    """Return whether etcd is known not to run on the node."""
    return any(view.name == name and view.up is False for view in views)


def _is_leaderless(views: Sequence[NodeView]) -> bool:
    return bool(views) and all(view.leaderless for view in views)


def _may_others_be_down(own: MemberState | None, etcd: EtcdCluster) -> bool:
    if not etcd.members:
        return True
    others = _other_voters(own, etcd)
    return _count_up(others) < len(others)


def _is_complete_and_up(etcd: EtcdCluster) -> bool:
    """Return whether every control plane votes, and every voter is up."""
    return not etcd.not_voting and _count_up(etcd.voters) == len(etcd.voters)


def _removes_dead_voter(step: MemberOperation, own: MemberState | None, etcd: EtcdCluster) -> bool:
    return step is MemberOperation.LEAVES and own is not None and own in etcd.voters and own.up is not True


def _doubts(step: MemberOperation, name: str, own: MemberState | None, etcd: EtcdCluster) -> list[Reason]:
    """Return the reasons why the vote count cannot be trusted."""
    doubts = list(etcd.doubts(besides=name))
    if not _removes_dead_voter(step, own, etcd):
        return doubts
    # Removing a dead member costs no vote. Unreachable voters count as down, or two would block each other.
    unreachable = {member.name for member in etcd.voters if member.view and not member.view.responds}
    return [doubt for doubt in doubts if doubt.unknown not in unreachable]


def _objections(
    step: MemberOperation, own: MemberState | None, etcd: EtcdCluster, accept_loss: bool
) -> Iterator[Reason]:
    """Yield the reasons why the vote count forbids the operation. A node that is no member has no vote to lose."""
    if own is None:
        return
    others = _other_voters(own, etcd)
    if own.info.is_learner:
        if step is MemberOperation.LEAVES and _count_up(others) < majority(len(others)):
            yield Reason("removing a member requires quorum", "restore quorum first")
    elif _removes_dead_voter(step, own, etcd):
        # The dead member still counts toward the quorum that must agree to its removal.
        if _count_up(others) < majority(len(etcd.voters)):
            yield Reason("the healthy members have no quorum, which removing a member requires", "restore quorum first")
    else:
        yield from _objections_to_losing_a_vote(step, others, etcd, accept_loss)


def _objections_to_losing_a_vote(
    step: MemberOperation, others: Sequence[MemberState], etcd: EtcdCluster, accept_loss: bool
) -> Iterator[Reason]:
    """All other voters must be up, and must have quorum by themselves."""
    for member in others:
        if member.up is not True:
            yield Reason(f"{member.name} is not up", _repair_hint(member))
    if step is MemberOperation.LEAVES and others:
        return  # The quorum shrinks with the member list.
    keeps_quorum = len(others) >= majority(len(etcd.voters))
    if not keeps_quorum and not _is_downtime_intended(step, etcd, accept_loss):
        yield _too_few_voters(etcd, accept_loss)


def _is_downtime_intended(step: MemberOperation, etcd: EtcdCluster, accept_loss: bool) -> bool:
    """Return whether the downtime is intended: the stack has one control plane, or two and accepts quorum loss."""
    if step is not MemberOperation.GOES_DOWN:
        return False
    if etcd.not_voting or len(etcd.control_planes) != len(etcd.voters):
        return False
    return is_outage_accepted(etcd.control_planes, accept_loss=accept_loss)


def _too_few_voters(etcd: EtcdCluster, accept_loss: bool) -> Reason:
    if etcd.not_voting:
        member_views = [member.view for member in etcd.members]  # learners already have their own hint
        hints = [
            f"make {view.name} a voter first: see `talosctl -n {view.address} service etcd`; if it was removed"
            f" from etcd, rejoin it with {rejoin_command(view)}"
            for view in etcd.not_voting
            if view not in member_views
        ]
        return Reason("quorum would be lost", "; ".join(hints))
    if len(etcd.voters) == 1:
        return Reason("the node is the last voter and has the only copy of the data", "add a control plane first")
    hint = "add a third control plane first"
    if not accept_loss:
        hint += f"; {ACCEPT_HINT}"
    return Reason("quorum would be lost", hint)


def _describe_votes(step: MemberOperation, name: str, own: MemberState | None, etcd: EtcdCluster) -> str:
    if not etcd.members:
        return "the etcd voters are unknown"
    voters = etcd.voters
    up = _count_up(voters)
    left = _count_up(_other_voters(own, etcd))
    summary = f"{plural(len(voters), 'voter')} ({', '.join(member.name for member in voters)}), {up} up"
    if own is None or own.info.is_learner:
        return f"etcd has {summary}, quorum is {majority(len(voters))}, and {name} is not a voter"
    size = len(voters) - 1 if step is MemberOperation.LEAVES else len(voters)
    if size == 0:
        return f"etcd has {summary}, and 0 would remain without {name}"
    return f"etcd has {summary}, quorum is {majority(size)} of {size}, and {left} would remain without {name}"


def _describe_non_voters(etcd: EtcdCluster) -> str:
    """Name the control planes that have no vote, each with the reason. Return "" if there is none."""
    member_views = [member.view for member in etcd.members]
    descriptions = []
    for view in etcd.not_voting:
        membership = "a learner" if view in member_views else "not an etcd member"
        descriptions.append(f"{view.name} ({view.problem or membership})")
    if not descriptions:
        return ""
    return f"control planes in the stack file that are not voters: {', '.join(descriptions)}"


def _repair_hint(member: MemberState) -> str:
    view = member.view
    address = view.address if view else "ADDRESS"
    return (view.hint if view else "") or f"fix that node first: see `talosctl -n {address} services`"
