"""The boundaries of the quorum check, which a random cluster rarely hits. The tables are about cp1."""

import re
from dataclasses import replace

import pytest

from talos_stacks.lifecycle.health.quorum import ACCEPT, MemberOperation, check_quorum, is_outage_accepted
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from tests.lifecycle.health.etcd_views import views_of

GOES_DOWN, LEAVES = MemberOperation


def decide(step, states, **options):
    return check_quorum(step, "cp1", views_of(states), **options)


def answer(decision):
    if decision.allowed:
        return "while down" if decision.while_down else "yes"
    return "never" if decision.is_final else "wait"


@pytest.mark.parametrize(
    ("states", "may_go_down", "may_leave"),
    [
        ("", "wait", "wait"),
        ("up", "yes", "never"),
        ("up up", "never", "yes"),
        ("up up up", "yes", "yes"),
        ("up removed", "wait", "wait"),
        ("up up removed", "wait", "yes"),
        ("up up stopped", "wait", "wait"),
        ("up up up up silent", "wait", "wait"),
        ("up up up stopped-learner", "wait", "wait"),
        ("up up up up?", "wait", "wait"),
        ("up? up up", "yes", "yes"),
        ("removed up up", "yes", "yes"),
        ("stopped up", "yes", "wait"),
        ("stopped up up", "yes", "yes"),
        ("stopped up up stopped", "while down", "wait"),
        ("stopped silent silent", "while down", "wait"),
        ("silent up up", "yes", "yes"),
        ("silent up up up silent", "wait", "yes"),
        ("silent up up up unhealthy", "wait", "wait"),
        ("silent up up up leaderless", "wait", "wait"),
        ("learner up up stopped", "yes", "yes"),
        ("learner up stopped", "yes", "wait"),
        ("learner up up silent", "wait", "wait"),
        ("leaderless leaderless leaderless", "while down", "wait"),
        ("leaderless leaderless silent", "wait", "wait"),
    ],
)
def test_node_may_go_only_if_the_others_are_known_to_keep_quorum(states, may_go_down, may_leave):
    assert answer(decide(GOES_DOWN, states)) == may_go_down
    assert answer(decide(LEAVES, states)) == may_leave


@pytest.mark.parametrize("states", ["up stopped", "up removed", "up up removed", "up? up", "up? up removed"])
def test_accepted_loss_needs_both_control_planes_to_be_the_healthy_voters(states):
    decision = decide(GOES_DOWN, states, accept_loss=True)
    assert not decision.allowed
    assert ACCEPT not in decision.hint


def test_decision_is_about_the_named_member():
    assert not check_quorum(LEAVES, "cp2", views_of("stopped up up")).allowed


@pytest.mark.parametrize("own", ["up", "silent"])
def test_member_on_no_known_node_blocks_a_removal(own):
    views = views_of(f"{own} up up up up")[:-1]
    assert answer(check_quorum(LEAVES, "cp1", views)) == "wait"


@pytest.mark.parametrize(
    ("step", "states", "numbers"),
    [
        (GOES_DOWN, "up up up up", "4 4 3 4 3"),
        (LEAVES, "up up up up", "4 4 2 3 3"),
        (LEAVES, "up", "1 1 0"),
        (LEAVES, "learner up up stopped", "3 2 2"),
        (LEAVES, "silent silent", ""),
    ],
)
def test_decision_counts_the_voters_those_that_are_up_and_the_quorum(step, states, numbers):
    assert re.findall(r"\b\d\b", decide(step, states).message) == numbers.split()


def test_non_voters_are_told_apart_from_learners():
    assert not decide(LEAVES, "up up up").non_voters
    assert "learner" in decide(LEAVES, "up up learner").non_voters
    assert "learner" not in decide(LEAVES, "up up removed").non_voters


@pytest.mark.parametrize(
    ("states", "command"),
    [
        ("up up removed", "etcd rejoin cp3"),
        ("up up learner", "etcd rejoin cp3"),
        ("up up stopped", "talosctl -n 192.0.2.3"),
        ("up up unhealthy", "talosctl"),
    ],
)
def test_rejection_gives_the_command_for_the_blocking_node_once(states, command):
    assert decide(GOES_DOWN, states).hint.count(command) == 1


def test_quorum_loss_can_be_accepted_for_one_of_two_members_but_not_for_the_last():
    assert ACCEPT in decide(GOES_DOWN, "up up").hint
    assert decide(GOES_DOWN, "up up", accept_loss=True).allowed
    assert ACCEPT not in decide(LEAVES, "up").hint


@pytest.mark.parametrize(
    ("staying", "retiring", "accept_loss", "expected"),
    [
        (1, 0, False, True),
        (1, 1, False, True),
        (2, 0, False, False),
        (2, 0, True, True),
        (2, 1, True, True),
        (3, 0, True, False),
    ],
)
def test_outage_is_accepted_by_the_number_of_control_planes_that_stay(staying, retiring, accept_loss, expected):
    nodes = [NodeRef(f"cp-{index}", f"10.0.0.{index}", retire=index >= staying) for index in range(staying + retiring)]
    assert is_outage_accepted(nodes, accept_loss=accept_loss) is expected


def test_kubeadm_control_planes_count_against_an_outage():
    nodes = [NodeRef("cp-1", "10.0.0.1"), KubeadmMachine("old-1", "10.0.0.2")]
    assert not is_outage_accepted(nodes, accept_loss=False)


def test_rejection_names_the_non_voters_too():
    decision = decide(GOES_DOWN, "up up removed")
    assert not decision.allowed and "cp3" in decision.non_voters


def test_node_whose_etcd_is_stopped_is_told_why_it_may_go_down():
    assert "no vote is lost" in decide(GOES_DOWN, "stopped up").message


def test_member_that_is_not_up_keeps_the_hint_of_its_view():
    first, second, third = views_of("up up stopped")
    assert check_quorum(GOES_DOWN, "cp1", [first, second, replace(third, hint="free its disk")]).hint == "free its disk"
