"""Matching etcd members to nodes, and the repairs that the findings advise. A wrong repair erases data."""

import re
from dataclasses import replace

import pytest

from talos_stacks.lifecycle.health.members import UNREACHABLE, EtcdCluster, MemberState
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


@pytest.mark.parametrize(
    ("states", "names"),
    [
        ("up up removed", ["cp3"]),
        ("up up learner", []),
        ("up up? removed", []),
        ("leaderless leaderless removed", []),
        ("removed removed", []),
    ],
)
def test_node_counts_as_no_member_only_by_a_certain_member_list(states, names):
    assert [view.name for view in cluster_of(states).non_members] == names


@pytest.mark.parametrize(
    ("view", "may_rejoin"), [({}, True), ({"responds": False}, False), ({"has_talos": False}, False)]
)
def test_rejoin_is_advised_only_for_a_talos_node_that_responds(view, may_rejoin):
    *members, removed = views_of("up up removed")
    (line,) = EtcdCluster.of([*members, replace(removed, **view)]).describe_missing_votes()
    assert ("etcd rejoin cp3" in line) is may_rejoin


@pytest.mark.parametrize(
    ("states", "advice"),
    [("stopped stopped", "talos-stacks up"), ("stopped unhealthy", "etcd members"), ("", "etcd members")],
)
def test_new_update_or_restore_is_advised_only_if_etcd_is_known_to_run_nowhere(states, advice):
    (problem,) = cluster_of(states).member_list_problems()
    assert advice in problem.hint


def test_unknown_member_without_talos_gets_no_advice_to_reset_it():
    *known, other = views_of("up up up?")
    (doubt,) = EtcdCluster.of([*known, replace(other, has_talos=False, hint="add it to kubeadm.nodes")]).doubts()
    assert doubt.hint == "add it to kubeadm.nodes"


@pytest.mark.parametrize(
    ("states", "hint"), [("up unhealthy", "talosctl logs etcd"), ("up silent", "check its console")]
)
def test_node_in_an_unknown_state_has_its_own_hint_or_a_general_one(states, hint):
    assert [doubt.hint for doubt in cluster_of(states).doubts()] == [hint]


@pytest.mark.parametrize(("hostname", "name"), [("cp2", "cp2"), ("", "an unnamed member")])
def test_member_on_no_known_node_is_named_with_its_id(hostname, name):
    assert MemberState(replace(member(2), hostname=hostname), None).name == f"{name} (0000000000000002)"
