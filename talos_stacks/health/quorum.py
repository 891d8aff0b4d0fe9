"""The quorum check: decide from the nodes' views whether a control plane may go down or leave etcd. Makes no calls.

An unknown state never counts as safe. If a control plane does not respond or the member lists differ, every operation
that could cost a vote is blocked.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum

from talos_stacks.findings import plural
from talos_stacks.health.members import EtcdCluster, MemberState, NodeView, Reason, rejoin_command

ACCEPT = "rollout.acceptQuorumLoss"
"""The stack file key that lets one of two control planes go down."""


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
    own = next((member for member in etcd.members if member.name == name), None)
    member_views = [member.view for member in etcd.members]
    lacking = ", ".join(
        f"{view.name} ({view.problem or ('a learner' if view in member_views else 'not an etcd member')})"
        for view in etcd.not_voting
    )
    lacking = lacking and f"control planes in the stack file that are not voters: {lacking}"
    message = "; ".join(filter(None, [_describe_votes(step, name, own, etcd), lacking]))
    if step is MemberOperation.GOES_DOWN and any(view.name == name and view.up is False for view in views):
        down = any(member.up is not True for member in etcd.voters if member is not own) or not etcd.members
        message += f"; etcd is not running on {name}, so no vote is lost"
        return Decision(True, message, while_down=down)
    if step is MemberOperation.GOES_DOWN and views and all(view.leaderless for view in views):
        # No machine is left to bring back, so only a reboot or another config can restore quorum.
        return Decision(True, f"{message}; all members run without a leader, so no quorum is lost", while_down=True)
    doubts = list(etcd.doubts(besides=name))
    if step is MemberOperation.LEAVES and own and own in etcd.voters and own.up is not True:
        # Removing a dead member costs no vote. Unreachable voters count as down, or two would block each other.
        unreachable = {member.name for member in etcd.voters if member.view and not member.view.responds}
        doubts = [doubt for doubt in doubts if doubt.unknown not in unreachable]
    objections = list(_objections(step, own, etcd, accept_loss))
    if not doubts and not objections:
        return Decision(True, message, non_voters=lacking)
    reasons = [*doubts, *objections]
    return Decision(
        False,
        "; ".join([message, *(reason.message for reason in reasons)]),
        hint="; ".join(dict.fromkeys(reason.hint for reason in reasons if reason.hint)),
        non_voters=lacking,
        is_final=not doubts and not etcd.not_voting and all(member.up for member in etcd.voters),
    )


def majority(voters: int) -> int:
    """Return the quorum for this number of voters."""
    return voters // 2 + 1


def _objections(
    step: MemberOperation, own: MemberState | None, etcd: EtcdCluster, accept_loss: bool
) -> Iterator[Reason]:
    """Yield the reasons why the vote count forbids the operation."""
    if own is None:
        return
    others = [member for member in etcd.voters if member is not own]
    up = sum(member.up is True for member in others)
    if own.info.is_learner:
        if step is MemberOperation.LEAVES and up < majority(len(others)):
            yield Reason("removing a member requires quorum", "restore quorum first")
        return
    if step is MemberOperation.LEAVES and own.up is not True:  # removal of a member that has already failed
        if not others or up < majority(len(others)) or up < majority(len(others) + 1):
            yield Reason("the healthy members have no quorum, which removing a member requires", "restore quorum first")
        return
    for member in others:
        if member.up is not True:
            yield Reason(f"{member.name} is not up", _repair_hint(member))
    if step is MemberOperation.LEAVES and others:
        return
    if len(others) < majority(len(others) + 1) and not _is_downtime_intended(step, etcd, accept_loss):
        yield _too_few_voters(step, etcd, accept_loss)


def _is_downtime_intended(step: MemberOperation, etcd: EtcdCluster, accept_loss: bool) -> bool:
    """Return whether the downtime is intended: the stack has one control plane, or two and accepts quorum loss."""
    enough = len(etcd.control_planes) == len(etcd.voters) and not etcd.not_voting
    return (
        step is MemberOperation.GOES_DOWN
        and enough
        and (len(etcd.control_planes) == 1 or (len(etcd.control_planes) == 2 and accept_loss))
    )


def _too_few_voters(step: MemberOperation, etcd: EtcdCluster, accept_loss: bool) -> Reason:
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
    if step is MemberOperation.GOES_DOWN and not accept_loss:
        hint += f"; if two are intended, set {ACCEPT}: true; etcd then stops while one of them is down"
    return Reason("quorum would be lost", hint)


def _describe_votes(step: MemberOperation, name: str, own: MemberState | None, etcd: EtcdCluster) -> str:
    if not etcd.members:
        return "the etcd voters are unknown"
    voters = etcd.voters
    up = sum(member.up is True for member in voters)
    left = sum(member.up is True for member in voters if member is not own)
    summary = f"{plural(len(voters), 'voter')} ({', '.join(member.name for member in voters)}), {up} up"
    if own is None or own.info.is_learner:
        return f"etcd has {summary}, quorum is {majority(len(voters))}, and {name} is not a voter"
    size = len(voters) - 1 if step is MemberOperation.LEAVES else len(voters)
    return f"etcd has {summary}, quorum is {majority(size)} of {size}, and {left} would remain without {name}"


def _repair_hint(member: MemberState) -> str:
    view = member.view
    address = view.address if view else "ADDRESS"
    return (view.hint if view else "") or f"fix that node first: see `talosctl -n {address} services`"
