"""Combine the nodes' views of etcd into one member list, and find what makes it uncertain. Makes no calls."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.clients.talos.models import EtcdMember, EtcdStatus

UNREACHABLE = "cannot connect to any control plane, so the state of etcd is unknown"
UNREACHABLE_HINT = "check the route, the credentials and the machines' power with `talos-stacks doctor`"
_NOT_RUNNING_HINT = (
    "after a failed update, remove or revert its cause and run `talos-stacks up`, which bootstraps etcd or rolls an"
    " upgrade back; if the control planes have lost their data, run `talos-stacks etcd restore SNAPSHOT`"
)


@dataclass(frozen=True)
class NodeView:
    """What one node reports about etcd.

    Attributes:
        up: True if its member is healthy, False if the node reports that no member runs, None if unknown.
        members: The node's own member list, or None if it returned none.
        problem: Why the member is not up. ``hint`` is the hint for that.
        responds: The node responds and may still have its data. False in maintenance mode, where the data is lost.
        in_file: The node is a control plane in the stack file, as opposed to an unknown member.
        has_talos: False for a kubeadm machine, whose name and address a Talos node may take over.
        status: The member's own status. Unlike ``members``, it is available without a leader.
        leaderless: The member is running and has no leader.
        is_reached: False if no call got through, so that nothing is known about the node's etcd.
    """

    name: str
    address: str
    up: bool | None
    members: tuple[EtcdMember, ...] | None = None
    member_id: int = 0
    problem: str = ""
    hint: str = ""
    responds: bool = True
    in_file: bool = True
    has_talos: bool = True
    status: EtcdStatus | None = None
    leaderless: bool = False
    is_reached: bool = True


@dataclass(frozen=True)
class MemberState:
    """An etcd member, and the view of the node that it runs on, if one matches."""

    info: EtcdMember
    view: NodeView | None

    @property
    def name(self) -> str:
        """The member's name in messages."""
        return self.view.name if self.view else f"{self.info.hostname or 'an unnamed member'} ({self.id})"

    @property
    def id(self) -> str:
        """The member ID in hexadecimal, as talosctl prints it."""
        return f"{self.info.id:016x}"

    @property
    def up(self) -> bool | None:
        """Whether the member is healthy; None if unknown."""
        return self.view.up if self.view else None


@dataclass(frozen=True)
class Reason:
    """A reason to block an operation, with a hint. ``unknown`` names the node if its state is merely unknown."""

    message: str
    hint: str
    unknown: str = ""


@dataclass(frozen=True)
class EtcdCluster:
    """The etcd cluster according to all views. If the member lists differ, ``members`` is their union."""

    views: tuple[NodeView, ...]
    members: tuple[MemberState, ...]

    @classmethod
    def of(cls, views: Sequence[NodeView]) -> EtcdCluster:
        """Match members to nodes by the member ID that each node reports, or else by address."""
        members = {member.id: member for view in reversed(views) for member in view.members or ()}
        return cls(tuple(views), tuple(MemberState(member, _view_of(member, views)) for member in members.values()))

    @property
    def voters(self) -> list[MemberState]:
        return [state for state in self.members if not state.info.is_learner]

    @property
    def control_planes(self) -> list[NodeView]:
        return [view for view in self.views if view.in_file]

    @property
    def unknown_members(self) -> list[MemberState]:
        """The members that are not control planes in the stack file."""
        return [state for state in self.members if not state.view or not state.view.in_file]

    @property
    def not_voting(self) -> list[NodeView]:
        """The control planes in the stack file that are not voters."""
        voting = [state.view for state in self.voters]
        return [view for view in self.control_planes if view not in voting]

    @property
    def non_members(self) -> list[NodeView]:
        """The Talos control planes that respond and are not members. An unknown member may be any of them."""
        if self.unknown_members or any(self.member_list_problems()):
            return []
        listed = [state.view for state in self.members]
        return [view for view in self.control_planes if view not in listed and view.responds and view.has_talos]

    @property
    def has_quorum(self) -> bool | None:
        """Return whether any running member has a leader, or None if no member is known to run."""
        if any(view.status and view.status.leader for view in self.views):
            return True
        return False if any(view.leaderless for view in self.views) else None

    @property
    def is_unreachable(self) -> bool:
        """Whether no call got through to any node."""
        return bool(self.views) and not any(view.is_reached for view in self.views)

    def doubts(self, besides: str = "") -> Iterator[Reason]:
        """Yield the reasons why the membership is unknown or unsettled, except those about the node ``besides``."""
        yield from self.member_list_problems()
        for view in self.control_planes:
            if view.up is None and view.name != besides and not (view.leaderless and self.has_quorum is False):
                message = f"the state of {view.name} is unknown: {view.problem}"
                yield Reason(message, view.hint or "check its console", unknown=view.name)
        for state in self.unknown_members:
            if state.name != besides:
                yield describe_unknown_member(state, self)
        for state in self.members:
            if state.info.is_learner and state.name != besides and state.view and state.view.in_file:
                hint = (
                    f"wait until it is promoted; if it does not catch up, rejoin it with {rejoin_command(state.view)}"
                )
                yield Reason(f"{state.name} is still a learner", hint)

    def describe_missing_votes(self, ignored: Collection[str] = ()) -> Iterator[str]:
        """Yield a line for each control plane that is known to cast no vote, with the reason."""
        for view in self.not_voting:
            if view.up is None or view.name in ignored:
                continue
            if self.members:
                fix = f"; if etcd has removed it, run {rejoin_command(view)}" if view in self.non_members else ""
                yield f"{view.name} is not a voting member: {view.problem or 'it is not in the member list'}{fix}"
            elif self.has_quorum is False and view.responds:
                # Without quorum there is no member list, so the node may still be a member.
                yield f"{view.name} answers, but runs no etcd member: {view.problem}; {view.hint}"

    def member_list_problems(self) -> Iterator[Reason]:
        lists = {view.name: _content(view.members) for view in self.views if view.members is not None}
        if self.has_quorum is False:
            yield self._quorum_loss()
        elif self.is_unreachable:
            yield Reason(UNREACHABLE, UNREACHABLE_HINT)
        elif self.views and all(view.up is False for view in self.views):
            yield Reason("no control plane runs etcd", _NOT_RUNNING_HINT)
        elif not lists:
            hint = "run `talosctl etcd members` against each control plane, and restore quorum before any change"
            yield Reason("no control plane returned the etcd member list", hint)
        elif len(set(lists.values())) > 1:
            details = "; ".join(f"{name} has {_format_members(content)}" for name, content in lists.items())
            yield Reason(f"the member lists differ: {details}", "wait until they agree; see `talosctl etcd members`")

    def _quorum_loss(self) -> Reason:
        """Describe an etcd in which no running member has a leader, and how to recover from it."""
        leaderless = ", ".join(view.name for view in self.views if view.leaderless)
        down = [view for view in self.control_planes if not view.leaderless]
        fix = "check the network between the control planes (port 2380) and `talosctl logs etcd`"
        if down:
            fix = f"bring back etcd on {', '.join(view.name for view in down)}"
        lost = "".join(f" --lost {view.name}" for view in down if not view.responds)
        restore = f"if a majority of the members is permanently lost, run `talos-stacks etcd restore SNAPSHOT{lost}`"
        return Reason(f"quorum is lost: etcd on {leaderless} has no leader", f"{fix}; {restore}")


def rejoin_command(view: NodeView) -> str:
    """Return the command that wipes a non-voting node's etcd data, so that it joins again."""
    return f"`talos-stacks etcd rejoin {view.name}`, which erases all of /var, including local volumes"


def describe_unknown_member(state: MemberState, etcd: EtcdCluster) -> Reason:
    """Describe a member that is not in the stack file. Suggest removing it only if it does not respond."""
    view = state.view
    message = f"unknown member {state.name}{f' ({state.id})' if view else ''} counts toward quorum"
    if not view:
        return Reason(message, "check its console: it may still be running")
    if not view.has_talos:
        return Reason(f"etcd member {state.name} runs without a Talos API, and is not a node of this stack", view.hint)
    if view.responds:
        return Reason(f"{message} and responds", _keep_hint(state, view, etcd))
    endpoint = next((node.address for node in etcd.control_planes if node.up), "ADDRESS")
    hint = f"if it is permanently lost, run `talosctl -n {endpoint} etcd remove-member {state.id}`"
    return Reason(f"{message} and does not respond ({view.problem})", hint)


def _keep_hint(state: MemberState, view: NodeView, etcd: EtcdCluster) -> str:
    if any(node.name == state.info.hostname for node in etcd.control_planes):
        return (
            f"a node is identified by its address: put {view.address} back into the stack file, or run"
            " `talos-stacks up` to move the node to its new one"
        )
    return (
        "the node is running: put it back into the stack file; to retire it, make it leave etcd with"
        f" `talosctl -n {view.address} reset`, one node at a time and only while all others are up; that erases all its"
        " disks, including local volumes, and powers it off"
    )


def _view_of(member: EtcdMember, views: Sequence[NodeView]) -> NodeView | None:
    hosts = {str(urlsplit(url).hostname) for url in member.peer_urls}
    by_id = [view for view in views if view.member_id == member.id]
    by_address = [view for view in views if view.address in hosts and view.member_id in {0, member.id}]
    return next(iter([*by_id, *by_address]), None)


def _content(members: Sequence[EtcdMember]) -> frozenset[tuple[int, bool]]:
    return frozenset((member.id, member.is_learner) for member in members)


def _format_members(content: frozenset[tuple[int, bool]]) -> str:
    return " ".join(f"{id_:016x}{' (learner)' if learner else ''}" for id_, learner in sorted(content)) or "none"
