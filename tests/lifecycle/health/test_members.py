"""Matching etcd members to nodes, and the repairs that the findings advise. A wrong repair erases data."""

import re
from dataclasses import replace

import pytest

from talos_stacks.lifecycle.health.members import UNREACHABLE, EtcdCluster
from tests.lifecycle.health.etcd_views import member, views_of


def cluster_of(states):
    return EtcdCluster.of(views_of(states))


def nodes_in(text):
    return re.findall(r"cp\d", text)


def test_member_is_matched_by_its_id_before_its_address():
    first, second, third = views_of("up up silent")
    cluster = EtcdCluster.of([first, replace(second, address="192.0.2.9"), replace(third, address=second.address)])
    assert [state.view and state.view.name for state in cluster.members] == ["cp1", "cp2", None]


def test_node_that_runs_another_member_does_not_stand_for_the_one_at_its_address():
    first, second = views_of("up up")
    cluster = EtcdCluster.of([first, replace(second, member_id=9)])
    assert [(state.info.id, state.up) for state in cluster.unknown_members] == [(2, None)]


@pytest.mark.parametrize(
    ("states", "has_quorum", "is_unreachable"),
    [
        ("", None, False),
        ("silent silent", None, True),
        ("silent stopped", None, False),
        ("silent leaderless", False, False),
        ("leaderless up up", True, False),
    ],
)
def test_only_running_members_tell_whether_there_is_quorum(states, has_quorum, is_unreachable):
    cluster = cluster_of(states)
    problems = [reason.message for reason in cluster.member_list_problems()]
    assert cluster.has_quorum is has_quorum
    assert cluster.is_unreachable is is_unreachable
    assert bool(problems) is not bool(has_quorum)
    assert (UNREACHABLE in problems) is is_unreachable


@pytest.mark.parametrize("members", [(member(1),), (member(1), member(2, is_learner=True))])
def test_member_lists_that_differ_are_not_trusted(members):
    first, second = views_of("up up")
    (doubt,) = EtcdCluster.of([first, replace(second, members=members)]).doubts()
    assert nodes_in(doubt.message) == ["cp1", "cp2"]


def test_lost_quorum_advises_to_give_up_only_the_nodes_that_do_not_respond():
    loss, unknown = cluster_of("leaderless stopped silent").doubts()
    assert nodes_in(loss.message) == ["cp1"]
    assert set(nodes_in(loss.hint)) == {"cp2", "cp3"}
    assert re.findall(r"--lost (\w+)", loss.hint) == ["cp3"]
    assert unknown.unknown == "cp3"


def test_lost_quorum_of_running_members_points_to_the_peer_port():
    (loss,) = cluster_of("leaderless leaderless").doubts()
    assert "2380" in loss.hint


def test_unknown_member_that_is_silent_may_be_removed_through_a_healthy_node():
    (doubt,) = cluster_of("stopped up up up silent?").doubts()
    assert "talosctl -n 192.0.2.2 etcd remove-member 0000000000000005" in doubt.hint


@pytest.mark.parametrize("state", ["up?", "learner?"])
def test_unknown_member_that_responds_has_to_leave_by_itself(state):
    (doubt,) = cluster_of(f"up up {state}").doubts()
    assert "talosctl -n 192.0.2.3 reset" in doubt.hint
    assert "remove-member" not in doubt.hint


def test_member_that_was_not_queried_gets_no_advice_to_remove_it():
    (doubt,) = EtcdCluster.of(views_of("up up learner")[:2]).doubts()
    assert "talosctl" not in doubt.hint


def test_member_at_the_old_address_of_a_control_plane_gets_no_advice_to_reset_it():
    first, old, new = views_of("up up? removed")
    (doubt,) = EtcdCluster.of([first, old, replace(new, name="cp2")]).doubts()
    assert "192.0.2.2" in doubt.hint
    assert "reset" not in doubt.hint


@pytest.mark.parametrize(
    ("states", "ignored", "missing"),
    [
        ("up removed removed", ["cp3"], ["cp2"]),
        ("up up learner", [], []),
        ("leaderless stopped wiped", [], ["cp2"]),
        ("silent stopped silent", [], []),
    ],
)
def test_vote_is_reported_as_missing_only_if_that_is_known(states, ignored, missing):
    lines = cluster_of(states).describe_missing_votes(ignored)
    assert [nodes_in(line)[0] for line in lines] == missing
