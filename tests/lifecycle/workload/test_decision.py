"""Each rule of the decision, with the smallest difference that turns it around."""

from dataclasses import replace

import pytest

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.baseline import Baseline
from talos_stacks.lifecycle.workload.decision import Candidate, Change, Missing, find_obstacle, find_repair_order
from talos_stacks.lifecycle.workload.record import RecoveryRecord, TakenStep

WEB, AGENT = Reference("Deployment", "default", "web", "apps"), Reference("DaemonSet", "default", "agent", "apps")
OTHER = replace(WEB, name="other")
SYSCTLS = frozenset(["machine.sysctls"])
CONFIG, UPGRADE, REBOOT = Change(["config"], SYSCTLS), Change(["upgrade"]), Change()
LIVE = replace(CONFIG, is_live=True)


def missing(workload=WEB, *, after="w2", stuck_on=(), is_node_off=False, deletes_node=False):
    """A config has reached cp1, w1 and w2. The workload had two pods on the last of them."""
    steps = frozenset(TakenStep(name, f"{name}.lan", "config") for name in ("cp1", "w1", "w2"))
    baseline = Baseline(workload, 4, on_node=2)
    record = RecoveryRecord(after, after, NodeRef(after, ""), SYSCTLS, (baseline,), steps, deletes_node=deletes_node)
    nodes = frozenset(f"{name}.lan" for name in stuck_on)
    return Missing(record, baseline, 3, nodes, nodes, is_node_off)


def node(name, *pods):
    return Candidate(name, f"{name}.lan", {pod: pods.count(pod) for pod in pods}, frozenset(pods) - {AGENT})


@pytest.mark.parametrize(
    ("change", "candidate", "item", "may_change"),
    [
        (CONFIG, node("w3"), missing(), False),
        (replace(CONFIG, is_repair=True), node("w3", WEB), missing(), True),
        (REBOOT, replace(node("cp2"), may_end_alarm=True), missing(), True),
        # damaged nodes
        (REBOOT, node("w2", WEB), missing(), True),
        (REBOOT, node("w2", WEB, WEB), missing(), False),
        (UPGRADE, node("w1", WEB), missing(stuck_on=["w1"]), True),
        (REBOOT, node("w3"), missing(after="w3"), False),
        # other changed nodes
        (CONFIG, node("w1", OTHER), missing(), True),
        (CONFIG, node("w1", WEB), missing(), False),
        (CONFIG, node("w1", AGENT), missing(AGENT), False),
        (LIVE, node("w1", WEB), missing(), True),
        (UPGRADE, node("w1"), missing(), False),
        (REBOOT, node("w1"), missing(), False),
        # unchanged nodes with a stuck pod
        (CONFIG, node("w3", AGENT), missing(stuck_on=["w3"]), True),
        (CONFIG, node("w3", OTHER), missing(stuck_on=["w3"]), False),
        (REBOOT, node("w3", OTHER), missing(stuck_on=["w3"]), False),
        (UPGRADE, node("w3", OTHER), missing(stuck_on=["w3"]), True),
        (UPGRADE, node("w3", WEB), missing(stuck_on=["w3"]), False),
        # control planes
        (CONFIG, node("cp1", WEB), missing(), True),
        (CONFIG, node("cp1", WEB), missing(after="cp2"), False),
        (CONFIG, node("cp1", WEB), missing(after="cp2", stuck_on=["w1"]), True),
        (UPGRADE, node("cp1", AGENT), missing(AGENT), True),
        (UPGRADE, node("cp1", WEB), missing(), False),
        (LIVE, node("cp2", WEB), missing(), True),
        (UPGRADE, node("cp2"), missing(stuck_on=["cp1"]), False),
        (REBOOT, node("cp2"), missing(), False),
        # changes without a reboot
        (LIVE, node("w3"), missing(), False),
        (Change.live("machine.nodeLabels"), node("w3", WEB), missing(), True),
        # nodes that are off or erased
        (CONFIG, node("w3"), missing(is_node_off=True), False),
        (REBOOT, node("w3", AGENT), missing(AGENT, is_node_off=True), True),
        (CONFIG, node("w3", WEB), missing(is_node_off=True, deletes_node=True), True),
        (CONFIG, node("w3", WEB), missing(deletes_node=True), False),
        (Change(is_planned_removal=True), node("w3", WEB), missing(is_node_off=True, deletes_node=True), True),
        (REBOOT, node("w3", WEB), missing(is_node_off=True, deletes_node=True), False),
    ],
)
def test_node_changes_only_if_that_may_be_the_repair(change, candidate, item, may_change):
    assert find_obstacle(change, candidate, [item], ["cp1", "cp2"]) == (None if may_change else item)


def test_every_missing_workload_has_to_let_a_healthy_node_pass():
    assert find_obstacle(CONFIG, node("w1", OTHER), [missing(), missing(OTHER)], ()) == missing(OTHER)


def test_nodes_with_stuck_pods_precede_the_other_damaged_ones():
    assert find_repair_order([missing(stuck_on=["w1"])]) == ({"w1"}, {"w2"})
    assert find_repair_order([missing(stuck_on=["w2"])]) == ({"w2"}, set())


def test_second_change_of_a_damaged_node_keeps_what_the_first_has_cost():
    first = missing().record
    second = replace(first, baselines=(Baseline(WEB, 3, on_node=1),), settings=frozenset(), steps=frozenset())
    assert second.including(first) == first.including(second) == first
