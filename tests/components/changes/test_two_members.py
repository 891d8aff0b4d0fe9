"""Updates that would reboot a control plane while etcd has two members."""

from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.changes import quorum
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.quorum import check_reboots, missing_voters, rebootable_members
from talos_stacks.components.update.shared import check_config_reboots, check_machine_reboots

from talos_stacks.machineconfig import make_plan
from talos_stacks.state.update_records import BegunUpdate
from tests.components.changes.small_stacks import HOLD, RETIRE, Small, assert_reports
from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state
from tests.e2e.support.small import small_cluster
from tests.versions import CONTRACT_1_14, NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow

CAUSES = ("upgrade", "config", "machine", "disk")
WITHOUT_SECOND = "run `up` without cp2, then add cp2 and run `up` again; or set rollout.acceptQuorumLoss: true"
RETIRE_FIRST = "run `up` with only the retirement of cp2, then make this change and run `up` again"
ADD_THIRD = "add a third control plane"


@pytest.fixture(scope="module")
def plan(tmp_path_factory):
    """Plan the control planes with these numbers. One with a minus retires, and ``cause`` reboots the others."""

    @cache
    def build(numbers, cause="", *, accept=False, only="", talos=""):
        cluster = small_cluster("bare-metal") | {"manifests": {}, "rollout": {"acceptQuorumLoss": accept}}
        cluster["network"] |= {"vip": "10.30.0.100", "interface": "eth0"}
        template, worker = cluster["nodes"]
        cluster["nodes"] = [worker]
        patches = tmp_path_factory.mktemp("project") / "patches"
        patches.mkdir()
        (patches.parent / "talos-stacks.json").write_text("{}")
        for number in map(int, numbers.split()):
            name = f"cp{abs(number)}"
            needs = cause if only in ("", name) else ""
            address = f"10.30.0.{abs(number) + (20 if needs == 'move' else 10)}"
            cluster["nodes"].append(template | {"name": name, "address": address, "retire": number < 0})
            if needs == "config":
                (patches / "node" / name).mkdir(parents=True)
                (patches / "node" / name / "70-env.yaml").write_text("machine: {env: {SITE: north}}")
            if needs == "etcd":
                (patches / "node" / name).mkdir(parents=True)
                (patches / "node" / name / "70-etcd.yaml").write_text("cluster: {etcd: {extraArgs: {log-level: warn}}}")
        if talos:
            cluster["versions"] = CONTRACT_1_14 | {"talos": talos}
        if cause == "upgrade":
            cluster["versions"]["talos"] = NEXT_TALOS_PATCH
        return make_plan(cluster, patches=patches)

    return build


async def rejection(old, new, cause, *, replaced=(), **state):
    """Run the checks of a preview, and return their errors."""
    change = StackChange(replace(read_state(deployed_resources(old)), **state), new, PLATFORM)
    checked = SimpleNamespace(plan=new, deployed=change.state, replaced=set(replaced), moves=change.pending.moves)
    nodes = new.topology.nodes
    names = [node.name for node in nodes]
    try:
        await check_config_reboots(checked, {n.name: pulumi.Output.from_input(change.render_text(n)) for n in nodes})
        check_machine_reboots(checked, names if cause == "disk" else (), names if cause == "machine" else ())
    except pulumi.RunError as error:
        return str(error)
    return "\n".join(errors(change))


@pytest.mark.parametrize("cause", CAUSES)
@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [("1", "1 2", WITHOUT_SECOND), ("1 2", "1 -2", RETIRE_FIRST), ("1 2", "1 2", ADD_THIRD)],
    ids=["second joins", "second retires", "both stay"],
)
async def test_reboot_of_one_of_two_members_is_rejected_with_a_way_out(plan, old, new, hint, cause):
    error = await rejection(plan(old), plan(new, cause), cause)
    assert "etcd loses quorum when one of 2 members reboots" in error and hint in error


@pytest.mark.parametrize("cause", [*CAUSES, "move"])
@pytest.mark.parametrize(
    ("old", "new", "accept"),
    [
        pytest.param("1", "1", False, id="only member"),
        pytest.param("1", "1 2", True, id="accepted"),
        pytest.param("1", "1 2 3", False, id="two join first"),
        pytest.param("1 2 3", "1 2 -3", False, id="third leaves last"),
    ],
)
async def test_reboot_that_passes_the_quorum_check_is_accepted(plan, old, new, accept, cause):
    assert await rejection(plan(old), plan(new, cause, accept=accept), cause) == ""


@pytest.mark.parametrize(("old", "new"), [("1", "1 2"), ("1 2", "1 -2"), ("1", "-1 2"), ("1 2", "1 -2 3")])
async def test_members_change_without_a_reboot(plan, old, new):
    assert await rejection(plan(old), plan(new), "") == ""


@pytest.mark.parametrize("cause", CAUSES)
@pytest.mark.parametrize(("old", "new"), [("1", "-1 2"), ("1 2", "1 2 3"), ("1 2", "1 -2 3")])
async def test_successor_or_third_member_joins_before_any_reboot(plan, old, new, cause):
    assert await rejection(plan(old), plan(new, cause), cause) == ""


@pytest.mark.parametrize(("old", "new", "is_rejected"), [("1", "1 2", False), ("1 2", "1 2 3", True)])
async def test_move_counts_the_members_before_any_joins(plan, old, new, is_rejected):
    assert (ADD_THIRD in await rejection(plan(old), plan(new, "move"), "move")) is is_rejected


@pytest.mark.parametrize("cause", ["config", "move"])
async def test_reboot_that_may_repair_a_member_is_left_to_the_quorum_check(plan, cause):
    old = plan("1 2")
    assert await rejection(old, plan("1 2", cause, only="cp2"), cause) == ""
    assert await rejection(old, plan("1 2", cause), cause, begun=BegunUpdate(is_unfinished=True)) == ""


@pytest.mark.parametrize(("talos", "action"), [("v1.14.9", "must reboot"), ("v1.15.0", "must restart etcd")])
async def test_etcd_setting_is_rejected_whether_it_reboots_or_restarts_the_members(plan, talos, action):
    error = await rejection(plan("1 2", talos=talos), plan("1 2", "etcd", talos=talos), "etcd")
    assert action in error and ADD_THIRD in error


async def test_replaced_member_does_not_reboot(plan):
    assert await rejection(plan("1 2"), plan("1 2", "config"), "config", replaced=["cp1", "cp2"]) == ""


@pytest.mark.parametrize("cause", CAUSES)
async def test_partial_update_may_leave_the_reboot_out(plan, cause, monkeypatch):
    monkeypatch.setattr(quorum, "is_partial_update", lambda _: True)
    assert await rejection(plan("1"), plan("1 2", cause), cause) == ""


def test_both_members_move_if_the_loss_of_quorum_is_accepted(between):
    moves = {"cp1": {"address": "10.30.0.18"}, "cp2": {"address": "10.30.0.19"}}
    old = Small("cp1 cp2")
    assert_reports(errors(between(old, Small("cp1 cp2", **moves))), "a reboot of cp1", "a reboot of cp2")
    assert_reports(errors(between(old, Small("cp1 cp2", {"rollout.acceptQuorumLoss": True}, **moves))))


@pytest.mark.parametrize(
    ("old", "new", "state", "names"),
    [
        ("cp1 cp2", Small("cp1 cp2", cp2=HOLD), {}, ["cp1"]),
        ("cp1 cp2", Small("cp1 cp2"), {"reset_nodes": {"cp2"}}, ["cp1"]),
        ("cp1 cp2", Small("cp1 cp2"), {"replaced_nodes": {"cp2"}}, ["cp1"]),
        ("cp1 cp2", Small("cp1 cp2"), {"is_bootstrapped": False}, []),
        ("cp1 cp2", Small("cp1 cp2 cp3", cp3=RETIRE), {}, ["cp1", "cp2"]),
        ("cp1 cp2 w1", Small("cp1 cp2 w1", w1=RETIRE), {}, ["cp1", "cp2"]),
    ],
    ids=["held", "reset", "erased", "no etcd", "third has retired", "worker retires"],
)
def test_only_running_members_count_and_reboot(between, old, new, state, names):
    change = between(Small(old), new, **state)
    assert [node.name for node in rebootable_members(change.topology, change.state)] == names


def test_second_member_of_an_unfinished_first_update_is_not_taken_for_a_new_one(between):
    change = between(Small("cp1"), Small("cp1 cp2"), kubeconfig=None)
    assert_reports(check_reboots(change.topology, change.state, ["cp1"], "a test"))


@pytest.mark.parametrize(
    ("new", "names"),
    [(Small("cp1 cp2"), ["cp2"]), (Small("cp1 cp2 cp3", cp3=HOLD), ["cp2"]), (Small("cp1 cp2", cp1=RETIRE), [])],
    ids=["second", "held third", "successor"],
)
def test_reboot_waits_only_for_the_voters_that_join(between, new, names):
    change = between(Small("cp1"), new)
    assert missing_voters(change.topology, change.state) == names
