"""No step costs etcd its majority, however often it is tried, and whatever a person did to the members before."""

import re

import pytest

from talos_stacks.simulator.machine.invariants import QUORUM
from tests.e2e.support.members import remove_member, reset
from tests.e2e.support.rehearsal import Json, Rehearsal

pytestmark = pytest.mark.stack

PATIENT = 120
"""Seconds that a run may wait for a machine; where it has to give up they are few."""
NAMES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03"]


@pytest.fixture(scope="module")
def living(cluster: Rehearsal) -> Rehearsal:
    """Three control planes, the third of which was removed from etcd and stays in the stack file."""
    cluster.topology["rollout"] = {"applyMode": "reboot", "timeout": 8}
    cluster.save()
    remove_member(cluster, NAMES[2], asked=cluster.node(NAMES[0])["address"])
    return cluster


def change(rehearsal: Rehearsal, number: int, *, fails: bool = False) -> tuple[str, list[Json]]:
    """Bring up a sysctl of every node; return what was printed and which machines got a configuration."""
    before = len(rehearsal.journal())
    rehearsal.patch("all/90-change.yaml", f"machine:\n  sysctls:\n    vm.max_map_count: '{number}'\n")
    output = rehearsal.up(fails=fails)
    return output, [entry for entry in rehearsal.journal()[before:] if entry["event"] == "configuration"]


def test_a_reboot_of_one_of_two_voters_is_refused_every_time_with_the_arithmetic(living: Rehearsal) -> None:
    for _ in range(2):
        output, seen = change(living, 262144, fails=True)
        assert {entry["machine"] for entry in seen} <= {NAMES[2]}, "only the one without a vote may change"
    told = re.search(r"etcd has 2 voters \((\S+), (\S+)\), 2 up, a majority of 2 is 2, and without (\S+) 1", output)
    assert told and {told[1], told[2]} == set(NAMES[:2]) and told[3] in NAMES[:2], output
    assert f"do not vote: {NAMES[2]}" in output and f"get {NAMES[2]} to vote first" in output
    assert "remove-member" not in output and living.journal("violation") == []


def test_after_what_the_refusal_says_it_joins_again_and_the_change_goes_on(living: Rehearsal) -> None:
    reset(living, NAMES[2])
    living.topology["rollout"] = {"applyMode": "reboot", "timeout": PATIENT}
    living.save()
    _, seen = change(living, 262144)
    assert {entry["machine"] for entry in seen} >= set(NAMES[:2])
    assert living.journal("violation") == []
    living.topology["rollout"] = {"applyMode": "reboot", "timeout": 8}
    living.save()
    remove_member(living, NAMES[2], asked=living.node(NAMES[0])["address"])


def test_two_that_are_left_in_the_file_keep_each_other_up_until_the_stack_accepts_it(living: Rehearsal) -> None:
    taken = living.topology["nodes"].pop(2)
    living.topology["rollout"]["timeout"] = PATIENT
    living.save()
    living.forget(taken["name"])
    output, seen = change(living, 262145, fails=True)
    assert seen == [] and living.journal("violation") == []
    assert "add a third control plane first" in output and "rollout.acceptQuorumLoss: true" in output
    assert re.search(r"etcd has 2 voters .*, 2 up, a majority of 2 is 2, and without \S+ 1 would be left", output)
    waited = re.search(r"waited (\d+) s", output)
    assert waited and int(waited[1]) < PATIENT, "waiting would not change it"
    living.topology["rollout"]["acceptQuorumLoss"] = True
    living.save()
    assert "etcd and Kubernetes's API stop while one of them is down" in living.pulumi("preview")
    _, seen = change(living, 262145)
    assert {entry["machine"] for entry in seen} >= set(NAMES[:2])
    assert {entry["invariant"] for entry in living.journal("violation")} == {QUORUM}, "the accepted one"
