"""The quorum check, compared with an independent model and with the simulator's invariants."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from hypothesis import event, given, settings
from hypothesis import strategies as st

from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.lifecycle.health import quorum
from talos_stacks.lifecycle.health.members import NodeView
from talos_stacks.lifecycle.health.quorum import Decision, MemberOperation
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.invariants import Invariants

pytestmark = pytest.mark.slow


@dataclass(frozen=True)
class Node:
    """The true state of a node, and how much of it can be observed."""

    name: str
    member: str  # voter, learner or none
    up: bool  # its member is healthy
    in_file: bool
    responds: bool
    stale: bool  # its member list has an extra member


def voter(name: str, **known: Any) -> Node:
    return Node(name, **{"member": "voter", "up": True, "in_file": True, "responds": True, "stale": False, **known})


State = list[Node]


def member(index: int, learner: bool = False) -> EtcdMember:
    return EtcdMember(index + 1, f"m{index}", (f"https://10.0.0.{index}:2380",), (), learner)


def views(state: State) -> list[NodeView]:
    """Return the views that an update would collect from the control planes and the unknown members."""
    members = tuple(
        member(index, node.member == "learner") for index, node in enumerate(state) if node.member != "none"
    )
    observed = []
    for index, node in enumerate(state):
        common: dict[str, Any] = {"name": node.name, "address": f"10.0.0.{index}", "in_file": node.in_file}
        if not node.responds:
            observed.append(NodeView(**common, up=None, responds=False, problem="no answer"))
        elif node.up and node.member != "none":
            own = (*members, member(99)) if node.stale else members
            observed.append(NodeView(**common, up=True, members=own, member_id=index + 1))
        else:
            observed.append(NodeView(**common, up=False, problem="etcd is Waiting"))
    return [view for view, node in zip(observed, state, strict=True) if node.in_file or node.member != "none"]


def model(step: MemberOperation, own: Node, state: State, accept: bool) -> bool:
    """Decide independently of the implementation, from the true state."""
    if step is MemberOperation.GOES_DOWN and own.responds and not (own.up and own.member != "none"):
        return True
    others = [node for node in state if node is not own]
    reporting = [node for node in state if node.responds and node.up and node.member != "none"]
    if not reporting or len({node.stale for node in reporting}) > 1 or reporting[0].stale:
        return False
    is_lost = step is MemberOperation.LEAVES and own.member == "voter" and not (own.up and own.responds)
    if any(node.in_file and not node.responds and not (is_lost and node.member == "voter") for node in others):
        return False
    if any(node.member != "none" and not (node.in_file and node.member == "voter") for node in others):
        return False
    left = [node for node in others if node.member == "voter"]
    healthy = [node for node in left if node.up and node.responds]
    if own.member != "voter":
        return step is not MemberOperation.LEAVES or own.member == "none" or 2 * len(healthy) > len(left)
    if step is MemberOperation.LEAVES:
        if own.up and own.responds:
            return bool(left) and healthy == left
        return 2 * len(healthy) > len(left) + 1
    if healthy != left:
        return False
    if 2 * len(healthy) > len(left) + 1:
        return True
    control_planes = sum(node.in_file for node in state)
    by_design = (
        own.in_file and control_planes == len(left) + 1 and (control_planes == 1 or (control_planes == 2 and accept))
    )
    return by_design and step is MemberOperation.GOES_DOWN


nodes = st.builds(
    Node,
    name=st.just(""),
    member=st.sampled_from(["voter", "voter", "voter", "voter", "learner", "none"]),
    up=st.sampled_from([True, True, True, False]),
    in_file=st.sampled_from([True, True, True, True, False]),
    responds=st.sampled_from([True, True, True, True, True, False]),
    stale=st.just(False),
)


@st.composite
def states(draw: st.DrawFn) -> State:
    """Generate one to six nodes. Sometimes one has a member list that differs from the others."""
    drawn = draw(st.lists(nodes, min_size=1, max_size=6))
    odd = draw(st.sampled_from([None, None, None, *range(len(drawn))]))
    reporting = [index for index, node in enumerate(drawn) if node.responds and node.up and node.member != "none"]
    return [
        Node(f"m{index}", node.member, node.up, node.in_file, node.responds, index == odd and len(reporting) > 1)
        for index, node in enumerate(drawn)
    ]


def decide(step: MemberOperation, name: str, state: State, accept: bool = False) -> Decision:
    return quorum.check_quorum(step, name, views(state), accept_loss=accept)


@settings(max_examples=2000)
@given(states(), st.sampled_from(list(MemberOperation)), st.integers(0, 5), st.booleans())
def test_check_matches_model_and_never_violates_invariants(
    state: State, step: MemberOperation, index: int, accept: bool
) -> None:
    own = state[index % len(state)]
    if not own.in_file and own.member == "none":
        return
    decision = decide(step, own.name, state, accept)
    event("yes" if decision.allowed else "no")
    assert decision.allowed is model(step, own, state, accept), decision
    assert decision.allowed or (decision.message and decision.hint), decision
    assert not (accept and quorum.ACCEPT in decision.hint), "it is set already"
    reachable = {node.name for node in state if node.responds}
    assert not any(f"m{index}" in reachable for index in advised_to_remove(decision, state)), decision
    if decision.allowed and decide(step, own.name, state).allowed:  # an accepted quorum loss does violate an invariant
        assert violations(step, own, state) == [], decision


def advised_to_remove(decision: Decision, state: State) -> Iterator[int]:
    return (index for index in range(len(state)) if f"remove-member {index + 1:016x}" in decision.hint)


def violations(step: MemberOperation, own: Node, state: State) -> list[Any]:
    """Replay the operation in a simulator journal, and return the invariants that it violates."""
    with Journal(Path("/dev/null")) as journal:
        Invariants(journal)
        for name, machine, fields in journal_of(state):
            journal.record(name, machine, cluster="c", **fields)
        before = len(journal.violations())
        works = own.up and own.member != "none"
        other = next((node.name for node in state if node is not own), own.name)
        if step is MemberOperation.LEAVES and own.member != "none":
            journal.record("etcd-left", other, cluster="c", member=own.name)
        if works:
            journal.record("etcd-down", own.name, cluster="c", why="stopped")
        return journal.violations()[before:]


def journal_of(state: State) -> Iterator[tuple[str, str, dict[str, Any]]]:
    for index, node in enumerate(state):
        yield "registered", node.name, {"address": f"10.0.0.{index}"}
    for node in state:
        if node.member == "voter":
            yield "etcd-voting", node.name, {}
        if node.member != "none" and node.up:
            yield "etcd-up", node.name, {}


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (
            [voter("a"), voter("b")],
            "etcd has 2 voters (a, b), 2 up, quorum is 2 of 2, and 1 would remain without a; quorum would be lost",
        ),
        (
            [voter("a"), voter("b"), voter("c", member="none")],
            "etcd has 2 voters (a, b), 2 up, quorum is 2 of 2, and 1 would remain without a; control planes in the"
            " stack file that are not voters: c (etcd is Waiting); quorum would be lost",
        ),
        (
            [voter("a"), voter("b"), voter("c", up=False)],
            "etcd has 3 voters (a, b, c), 2 up, quorum is 2 of 3, and 1 would remain without a; c is not up",
        ),
    ],
)
def test_rejection_shows_voters_quorum_and_remaining_members(state: State, expected: str) -> None:
    assert decide(MemberOperation.GOES_DOWN, "a", state).message == expected


def test_dead_member_may_leave_if_healthy_members_have_quorum() -> None:
    dead = [voter(name, up=False, responds=False) for name in "de"]
    assert decide(MemberOperation.LEAVES, "d", [*map(voter, "abc"), *dead]).allowed
    assert not decide(MemberOperation.LEAVES, "a", [*map(voter, "abc"), *dead]).allowed
    assert not decide(MemberOperation.LEAVES, "d", [*map(voter, "ab"), *dead]).allowed


def test_non_voter_is_reported_even_if_operation_is_allowed() -> None:
    state = [voter("a"), voter("b"), voter("c"), voter("d", member="none")]
    decision = decide(MemberOperation.GOES_DOWN, "a", state)
    assert decision.allowed and "d (etcd is Waiting)" in decision.non_voters


def test_member_may_reboot_if_all_members_run_without_a_leader() -> None:
    views = [NodeView(f"cp{number}", f"10.0.0.{number}", up=None, leaderless=True) for number in (1, 2, 3)]
    decision = quorum.check_quorum(MemberOperation.GOES_DOWN, "cp1", views)
    assert decision.allowed and decision.while_down
    assert not quorum.check_quorum(MemberOperation.LEAVES, "cp1", views).allowed
    views[2] = NodeView("cp3", "10.0.0.3", up=None, responds=False)
    assert not quorum.check_quorum(MemberOperation.GOES_DOWN, "cp1", views).allowed
