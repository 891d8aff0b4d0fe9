"""A plain update undoes what was changed outside Pulumi, and gives each Node the labels and taints of its config."""

import json
from copy import deepcopy
from dataclasses import replace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout import time_limit
from talos_stacks.components.update import observe

from talos_stacks.clients.kubernetes import Node
from talos_stacks.core.internal_variables import CONFIRMED_DRIFT, PRECEDES_UPDATE
from talos_stacks.engine.status.desired import DesiredState
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.lifecycle.inspection.node_marks import CHANGING, COPIED
from talos_stacks.lifecycle.node.annotations import ANNOTATION, Marker, Phase
from talos_stacks.lifecycle.updates.catch_up import find_drift
from talos_stacks.lifecycle.updates.drift import found_work, with_found_work
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig.config_images import with_kubernetes_images
from talos_stacks.state.report import start_report
from tests.components.rollout.memory_updates import NODES, Commit, Stack
from tests.memory_cluster.errors import HttpError
from tests.reports import reported

pytestmark = pytest.mark.slow

START = Commit(talos="v1.13.9", kubernetes="v1.36.3")
FOREIGN = {"key": "team", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"}
ROLE = "node-role.kubernetes.io/edge"
WITH_ROLE = replace(START, worker_labels=((ROLE, ""),))


def marked(*taints, **labels):
    """Return files whose workers register with these taints, each as KEY=VALUE:EFFECT."""
    entries = [dict(zip(("key", "value", "effect"), it.replace("=", ":").split(":"), strict=True)) for it in taints]
    machine = {"kubelet": {"extraConfig": {"registerWithTaints": entries}}} if taints else {}
    machine |= {"nodeLabels": labels} if labels else {}
    return replace(START, patches=(("worker", json.dumps({"machine": machine})),))


@pytest.fixture
def deployed(stack, plan, monkeypatch, tmp_path):
    """The machines in memory have no hardware to inspect."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr("talos_stacks.components.rollout.gates.HardwareGate", lambda *_: AsyncMock())
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.effects.GATED", ())
    monkeypatch.setattr(time_limit, "at_end_of_run", lambda _: None)
    return Stack(stack.memory, plan(START))


def status(stack, plan):
    """Return what `status` says that `up` would do, or why it cannot, by node."""
    finals = {node.name: plan.final_config(node).text for node in plan.topology.nodes}
    desired, lines = DesiredState(plan.topology, stack.state, finals), {}
    for node in plan.topology.nodes:
        machine = stack.memory[node.name]
        report = NodeReport(version=machine.version, schematic=machine.schematic, active=machine.config)
        found = Node.of(stack.memory.kubernetes.nodes[node.name])
        lines[node.name] = desired.compare(node, report).obstacle or ", ".join(
            desired.pending_changes(node, report, found)
        )
    return {name: line for name, line in lines.items() if line}


def taints(stack, name="w1"):
    return stack.memory.kubernetes.nodes[name]["spec"].get("taints") or []


def labels(stack, name="w1"):
    return stack.memory.kubernetes.nodes[name]["metadata"].get("labels") or {}


def set_kubelet(machine, version):
    machine.activate(with_kubernetes_images(machine.config, {"kubelet": f"ghcr.io/siderolabs/kubelet:{version}"}))


def leave_taint_of_talos(machine):
    patch = {"metadata": {"annotations": {"talos.dev/owned-taints": '["gpu"]'}}}
    machine.cluster.kubernetes.patch_node("w1", patch | {"spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}})


DRIFT = {
    "install schematic": lambda machine: setattr(machine, "schematic", "a" * 64),
    "install v1.13.9": lambda machine: setattr(machine, "version", "v1.13.8"),
    "change Kubernetes to v1.36.3": lambda machine: set_kubelet(machine, "v1.36.2"),
    "remove the taint gpu": leave_taint_of_talos,
}


@pytest.mark.parametrize("line", DRIFT)
async def test_update_does_what_status_says_that_it_would(deployed, plan, line):
    DRIFT[line](deployed.memory["w1"])
    assert [(name, text[: len(line)]) for name, text in status(deployed, plan(START)).items()] == [("w1", line)]
    outcome = await deployed.up(plan(START))
    assert outcome.is_success, outcome.summary
    assert (list(outcome.plan.steps), status(deployed, plan(START))) == (["w1"], {})
    assert "talos.dev/owned-taints" not in deployed.memory.kubernetes.annotations("w1")
    assert not (await deployed.up(plan(START))).plan.steps


@pytest.mark.parametrize("line", DRIFT)
async def test_only_confirmed_drift_is_undone_and_the_command_learns_of_it(deployed, plan, line):
    DRIFT[line](deployed.memory["w1"])
    files, credentials = plan(START), deployed.memory.credentials
    pending = PendingChanges(files.topology, deployed.state, lambda node: files.final_config(node).text)
    refused = await find_drift(pending, credentials, (), {"w2"})
    assert refused.state == deployed.state and refused.unplanned["w1"].startswith(line)
    state = (await find_drift(pending, credentials, (), {"w1"})).state
    reported = with_found_work(deployed.state, found_work(deployed.state, state))
    assert state.ahead.nodes == {"w1"} and replace(reported, ahead=state.ahead) == state
    assert (await find_drift(pending, credentials, {"w1"}, None)).state == deployed.state


async def test_node_that_cannot_be_read_does_not_count_as_compared(deployed, plan):
    pending = PendingChanges(plan(START).topology, deployed.state)
    deployed.memory["w1"].power_off()
    assert set((await find_drift(pending, deployed.memory.credentials, (), None)).uncompared) == {"w1"}
    deployed.memory.fail("list nodes", HttpError(403))
    assert set((await find_drift(pending, deployed.memory.credentials, (), None)).uncompared) == {"cp1", "w1", "w2"}


@pytest.mark.parametrize(
    ("key", "version", "says"),
    [("talos", "v1.13.10", "versions.talos is v1.13.9"), ("kubernetes", "v1.36.4", "versions.kubernetes to v1.36.4")],
)
async def test_update_stops_before_a_downgrade_and_its_advice_works(deployed, plan, key, version, says):
    if key == "talos":
        deployed.memory["w1"].version = version
    else:
        set_kubelet(deployed.memory["w1"], version)
    with pytest.raises(pulumi.RunError, match=says) as error:
        await deployed.up(plan(START))
    assert status(deployed, plan(START))["w1"] in str(error.value) and deployed.memory.changes == []
    raised = plan(replace(START, **{key: version}))
    assert (await deployed.up(raised)).is_success and status(deployed, raised) == {}


async def test_update_finishes_an_upgrade_that_only_the_node_records(deployed, plan):
    installer = deployed.state.nodes["w1"].images.installer
    deployed.memory.kubernetes.annotations("w1")[ANNOTATION] = Marker(Phase.INSTALLED, "earlier", installer).text
    assert (await deployed.up(plan(START))).is_success
    assert ANNOTATION not in deployed.memory.kubernetes.annotations("w1")


async def test_marks_follow_the_files_and_other_peoples_stay(deployed, plan):
    deployed.memory.kubernetes.patch_node("w1", {"metadata": {"labels": {"own": "x"}}, "spec": {"taints": [FOREIGN]}})
    steps = [
        (marked("gpu=a:NoSchedule", pool="a"), [{"key": "gpu", "value": "a", "effect": "NoSchedule"}], {"pool": "a"}),
        (marked("gpu=b:NoSchedule", pool="b"), [{"key": "gpu", "value": "b", "effect": "NoSchedule"}], {"pool": "b"}),
        (marked("gpu=:PreferNoSchedule"), [{"key": "gpu", "effect": "PreferNoSchedule"}], {}),
        (marked("node.cilium.io/agent-not-ready=true:NoExecute"), [], {}),
    ]
    for commit, own_taints, own_labels in steps:
        outcome = await deployed.up(plan(commit))
        assert outcome.is_success, outcome.summary
        assert (taints(deployed), taints(deployed, "w2")) == ([FOREIGN, *own_taints], own_taints)
        assert labels(deployed) == {"own": "x", **own_labels} and status(deployed, plan(commit)) == {}
        assert CHANGING not in deployed.memory.kubernetes.annotations("w1")


async def test_taint_that_the_user_sets_again_after_its_removal_stays(deployed, plan):
    await deployed.up(plan(marked("gpu=a:NoSchedule")))
    again = taints(deployed)
    await deployed.up(plan(START))
    deployed.memory.kubernetes.patch_node("w1", {"spec": {"taints": again}})
    assert not (await deployed.up(plan(START))).plan.steps and taints(deployed) == again != []


@pytest.mark.parametrize("sequel", ["repeat", "revert"])
async def test_removal_that_was_interrupted_after_the_config_is_seen_and_finished(deployed, plan, sequel):
    tainted = marked("gpu=a:NoSchedule")
    await deployed.up(plan(tainted))
    deployed.memory.after("ApplyConfiguration w1", deployed.interrupt.set, skip=1)  # The first is a dry run.
    assert not (await deployed.up(plan(START))).is_success
    deployed.interrupt.clear()
    assert "remove the taint gpu" in status(deployed, plan(START))["w1"]
    assert (await deployed.up(plan(START if sequel == "repeat" else tainted))).is_success
    assert [len(taints(deployed, name)) for name in ("w1", "w2")] == [int(sequel == "revert")] * 2


async def test_next_node_keeps_its_pods_if_kubernetes_rejects_the_taint(deployed, plan):
    commit = plan(marked("gpu=a:NoExecute"))
    deployed.memory.after("ApplyConfiguration w1", lambda: deployed.memory.fail("annotate w1", HttpError(403), times=1))
    deployed.memory.kubernetes.patch_node = _ignoring_taints(deployed.memory.kubernetes.patch_node)
    for _ in range(2):
        outcome = await deployed.up(commit)
        assert not outcome.is_success and "labels and taints" in outcome.summary
        assert "ApplyConfiguration w2" not in deployed.memory.changes
    del deployed.memory.kubernetes.patch_node
    assert (await deployed.up(commit)).is_success and len(taints(deployed)) == len(taints(deployed, "w2")) == 1


def set_label(stack, name, key, value):
    stack.memory.kubernetes.patch_node(name, {"metadata": {"labels": {key: value}}})


async def test_role_label_follows_the_files_without_a_drain_or_a_reboot(deployed, plan):
    foreign = {"node-role.kubernetes.io/own": ""}
    set_label(deployed, "w1", *foreign, "")
    for own in ({ROLE: ""}, {ROLE: "b"}, {}):
        files = plan(replace(START, worker_labels=tuple(own.items())))
        outcome = await deployed.up(files)
        assert outcome.is_success and list(outcome.plan.steps) == ["w1", "w2"], outcome.summary
        assert (labels(deployed), labels(deployed, "w2")) == (foreign | own, own)
        assert ROLE not in labels(deployed, "cp1") and not (await deployed.up(files)).plan.steps
    assert {change.split()[0] for change in deployed.memory.changes} == {"ApplyConfiguration", "annotate"}


async def test_new_node_gets_its_role_label_and_a_held_node_does_not(deployed, plan):
    assert (await deployed.up(plan(replace(WITH_ROLE, nodes=NODES, held=("w2",))))).is_success
    assert [ROLE in labels(deployed, name) for name in NODES] == [False, True, False, True]


async def test_deleted_role_label_is_drift(deployed, plan):
    await deployed.up(plan(WITH_ROLE))
    set_label(deployed, "w2", ROLE, None)
    assert status(deployed, plan(WITH_ROLE)) == {"w2": f"set the label {ROLE}"}
    assert (await deployed.up(plan(WITH_ROLE))).is_success and labels(deployed, "w2") == {ROLE: ""}


async def test_removed_role_label_that_a_restore_brings_back_is_removed_again(deployed, plan):
    await deployed.up(plan(WITH_ROLE))
    snapshot = deepcopy(deployed.memory.kubernetes.nodes["w1"])
    assert (await deployed.up(plan(START))).is_success and labels(deployed) == {}
    deployed.memory.kubernetes.nodes["w1"] = snapshot
    assert status(deployed, plan(START)) == {"w1": f"remove the label {ROLE}"}
    assert (await deployed.up(plan(START))).is_success and labels(deployed) == {}


@pytest.mark.parametrize(("manager", "annotations"), [("kubectl", {}), ("talos-stacks", {COPIED: "true"})])
async def test_role_label_of_the_user_or_of_a_kubeadm_node_stays(deployed, plan, manager, annotations):
    patch = {"metadata": {"labels": {ROLE: ""}, "annotations": annotations}}
    deployed.memory.kubernetes.patch_node("w1", patch, manager)
    assert status(deployed, plan(START)) == {}
    assert (await deployed.up(plan(START))).is_success and labels(deployed) == {ROLE: ""}


@pytest.mark.parametrize("held", [(), ("w2",)])
async def test_role_label_that_a_deleted_resource_removes_comes_back(deployed, plan, monkeypatch, held):
    async def delete(_):
        for name in ("w1", "w2"):
            set_label(deployed, name, ROLE, None)

    await deployed.up(plan(WITH_ROLE))
    monkeypatch.setattr("tests.components.rollout.memory_updates._Update._delete", delete)
    assert (await deployed.up(plan(replace(WITH_ROLE, held=held)))).is_success
    assert (ROLE in labels(deployed), ROLE in labels(deployed, "w2")) == (True, not held)


async def test_end_of_an_update_leaves_drift_that_its_plan_has_left_out(deployed, plan, monkeypatch):
    await deployed.up(plan(WITH_ROLE))
    set_label(deployed, "w1", ROLE, None)
    monkeypatch.setattr("tests.components.rollout.memory_updates.find_drift", lambda *args: find_drift(*args[:3], ()))
    assert (await deployed.up(plan(WITH_ROLE))).is_success and labels(deployed) == {}


async def test_patch_cannot_make_a_worker_pass_for_a_control_plane(deployed, plan):
    annotations = {f"node-role.talos-stacks.dev/{name}": "" for name in ("control-plane", "master", "edge")}
    patch = json.dumps({"machine": {"nodeAnnotations": annotations}})
    assert (await deployed.up(plan(replace(START, patches=(("worker", patch),))))).is_success
    assert labels(deployed) == {ROLE: ""}


def _ignoring_taints(patch_node):
    """Act as an admission policy that keeps the taints."""
    return lambda name, patch, *by: patch_node(name, {**patch, "spec": {**patch.get("spec", {}), "taints": None}}, *by)


@pytest.mark.parametrize(
    ("is_preview", "variables", "expected"),
    [
        (False, {}, "undone"),
        (True, {PRECEDES_UPDATE: "yes"}, "undone"),
        (True, {}, "not queried"),
        (False, {CONFIRMED_DRIFT: ""}, "named"),
        (False, {"PULUMI_OPTION_PLAN": "plan.json"}, "named"),
        (False, {"PULUMI_OPTION_TARGET": "urn"}, "named"),
    ],
)
async def test_program_undoes_drift_only_where_no_plan_leaves_it_out(
    deployed, plan, is_preview, variables, expected, monkeypatch
):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: is_preview)
    monkeypatch.setattr(observe, "admin_candidates", lambda _: [deployed.memory.credentials])
    deployed.memory["w1"].schematic = "a" * 64
    start_report()
    state = await observe.with_drift(deployed.state, deployed.state, plan(START), ())
    observed = {
        "undone": state.ahead.releases,
        "named": reported().unverified,
        "not queried": not deployed.memory.calls,
    }
    assert [name for name, value in observed.items() if value] == [expected]
