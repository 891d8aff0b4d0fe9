"""The roles of the etcd members, and the repair for each alarm."""

from dataclasses import replace

import pytest

from talos_stacks.clients.talos.models import EtcdAlarm
from talos_stacks.lifecycle.health.etcd_alarms import CORRUPT, NOSPACE, WHOLE_CLUSTER
from talos_stacks.lifecycle.health.etcd_maintenance import EtcdReport, serving_members
from talos_stacks.lifecycle.health.members import EtcdCluster
from tests.lifecycle.health.etcd_views import views_of


def report_of(states, *alarms):
    views = views_of(states)
    return EtcdReport(EtcdCluster.of(views), {view.name: view.status for view in views if view.status}, alarms)


@pytest.mark.parametrize(
    ("states", "kind", "members", "repair", "is_damage"),
    [
        ("up up up", NOSPACE, [2], "defragment --disarm", False),
        ("up up up", CORRUPT, [9], "disarm", False),
        ("up up", CORRUPT, [2], "rejoin cp2", True),
        ("up", CORRUPT, [1], "restore", True),
        ("up up up", CORRUPT, [2, 3], "restore", True),
        ("up up up", CORRUPT, [WHOLE_CLUSTER], "restore", True),
        ("leaderless silent", CORRUPT, [2], "restore", True),
    ],
)
def test_alarm_gets_the_repair_that_keeps_intact_data(states, kind, members, repair, is_damage):
    alarms = [EtcdAlarm(member, kind) for member in members]
    report = report_of(states, *alarms)
    assert f"talos-stacks etcd {repair}" in report.describe(alarms[0])
    assert report.damage == (alarms if is_damage else [])


def test_member_has_only_its_own_alarms():
    assert report_of("up up", EtcdAlarm(1, NOSPACE), EtcdAlarm(2, CORRUPT)).alarms_of(2) == [CORRUPT]


def test_roles_come_from_the_member_list_or_from_the_member_itself():
    report = report_of("leaderless up learner silent")
    assert [report.role_of(state) for state in report.etcd.members] == ["voter", "leader", "learner", "voter"]
    assert [report.role_on(view.name) for view in report.etcd.views] == ["voter", "leader", "learner", None]


def test_only_talos_voters_with_a_leader_serve_maintenance_calls():
    kubeadm, *others = views_of("up leaderless learner stopped up")
    cluster = EtcdCluster.of([replace(kubeadm, has_talos=False), *others])
    assert [view.name for view in serving_members(cluster)] == ["cp5"]
