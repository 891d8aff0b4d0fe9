"""The program stops plain `pulumi up --plan` at a used plan, and registers only what the plan allows."""

import json
import os

import pulumi
import pytest
from talos_stacks.components.foundation.changes import with_protection
from talos_stacks.components.state.guards import import_output, is_allowed_by_plan, planned_release, reject_used_plan
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import Invocation
from talos_stacks.engine.saved_plans import PlanOrigin
from talos_stacks.project.release import installed_release
from talos_stacks.state import StateIndex
from talos_stacks.state.update_records import WRITTEN_BY
from tests.components.mocked import requests
from tests.components.stored_state import reading
from tests.examples import lab_cluster
from tests.state.replacement import UNFINISHED, entry


def test_program_rejects_a_plan_from_before_the_last_update(tmp_path, monkeypatch):
    plan = tmp_path / "plan.json"
    plan.write_text("{}")
    PlanOrigin(stack="lab", update="first", state="", files={}).save(plan)
    monkeypatch.setenv("PULUMI_OPTION_PLAN", str(plan))
    secrets = {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.MACHINE_SECRETS}::lab", "type": tokens.MACHINE_SECRETS}
    outputs = {"begunUpdate": {"id": "second", "leaving": []}}
    monkeypatch.setattr(StateReader, "read_during", reading([{**secrets, "outputs": outputs}]))
    with pytest.raises(pulumi.RunError, match=r"plan\.json is stale: it was already used"):
        requests(lab_cluster(), preview=True)


@pytest.fixture
def plan(tmp_path, monkeypatch):
    """The plan of a Pulumi that was started in another folder."""
    command = Invocation(["up", "--plan", "overridden.json", "--plan", "plan.json"], tmp_path)
    for module in ("engine.invocation", "components.state.guards"):
        monkeypatch.setattr(f"talos_stacks.{module}.invocations", lambda _: [command])
    return tmp_path / "plan.json"


def test_plan_counts_as_used_only_if_it_and_the_state_name_different_updates(plan):
    state = StateIndex([UNFINISHED])
    plan.write_text("{}")
    reject_used_plan(state)
    PlanOrigin(stack="lab", update="1", state="", files={}).save(plan)
    reject_used_plan(state)
    reject_used_plan(StateIndex())
    plan.write_text(plan.read_text().replace('"1"', '""'))
    with pytest.raises(pulumi.RunError, match="stale"):
        reject_used_plan(state)


@pytest.mark.parametrize(
    ("name", "is_allowed", "is_protected"),
    [("protected", True, True), ("plain", True, False), ("deleted", False, False), ("unplanned", False, False)],
)
def test_update_adds_no_resource_or_protection_that_its_plan_lacks(plan, name, is_allowed, is_protected):
    goals = {"protected": {"protect": True}, "plain": {"protect": False}, "deleted": None}
    planned = {entry(tokens.FOUNDATION, tokens.SCALEWAY_SECRET, name=key)["urn"]: {"goal": goals[key]} for key in goals}
    plan.write_text(json.dumps({"resourcePlans": planned}))
    assert is_allowed_by_plan(f"::{name}") is is_allowed
    assert bool(with_protection(pulumi.ResourceOptions(), tokens.SCALEWAY_SECRET, name).protect) is is_protected


def test_planned_release_comes_from_the_component_that_stores_it(plan):
    states = {tokens.STACK: {"name": "lab"}, tokens.FOUNDATION: None, tokens.MACHINE_SECRETS: {WRITTEN_BY: "0.8.0"}}
    plan.write_text(json.dumps({"resourcePlans": {entry(kind)["urn"]: {"state": states[kind]} for kind in states}}))
    assert planned_release() == "0.8.0"


def test_plan_in_a_pipe_is_not_read_again(plan, monkeypatch):
    os.mkfifo(plan)
    monkeypatch.setattr(type(plan), "read_bytes", lambda _: pytest.fail("this would block"))
    reject_used_plan(StateIndex([UNFINISHED]))
    assert is_allowed_by_plan("::any") and planned_release() == ""


@pytest.mark.parametrize("is_own", [True, False])
def test_import_is_marked_unless_the_plan_of_another_release_may_lack_the_mark(plan, is_own):
    state = {WRITTEN_BY: installed_release() if is_own else "0.7.0"}
    plan.write_text(json.dumps({"resourcePlans": {entry(tokens.MACHINE_SECRETS)["urn"]: {"state": state}}}))
    assert import_output() == ({"isImported": True} if is_own else {})
