"""When a saved plan holds, for Pulumi's own plans and for the steps of a preview."""

from pathlib import Path

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.saved_plans import enforcing_options, require_fresh, saving_plan
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state.report import ProgramReport
from tests.cli.memory_pulumi import ROOT
from tests.cli.updates import step
from tests.state.replacement import vm

FILE = Path("plan.json")
DELETION = step("delete", tokens.OPENSTACK_SERVER, "w-2", "s2", "w-2")
FAILURE = {"diagnostics": [{"severity": "error", "message": "no such flavor"}]}
with_steps = pytest.mark.parametrize("pulumi", [["rotates secrets"]], indirect=True, ids=["steps"])


@pytest.fixture(params=[[], ["rotates secrets"]], ids=["plan", "steps"])
def pulumi(request, fake_backend):
    Path("Pulumi.trial.yaml").write_text("config: {}")
    Path("patches").mkdir()
    fake_backend.report = ProgramReport(unplannable=request.param)
    return fake_backend


def save_plan(pulumi):
    with saving_plan(pulumi.stack, FILE, lambda: None):
        pass


@pytest.mark.parametrize(
    "change",
    [
        {"id": "other"},
        {"inputs": {"cores": 4}},
        {"outputs": {"cores": 4}},
        {"initErrors": ["failed"]},
        *({mark: True} for mark in ("delete", "pendingReplacement", "taint", "protect")),
    ],
    ids=lambda change: next(iter(change)),
)
def test_plan_holds_in_any_order_of_the_resources_but_not_after_a_change_of_one(pulumi, change):
    pulumi.state = {"resources": [ROOT, vm(1)]}
    save_plan(pulumi)
    pulumi.state = {"resources": [vm(1), ROOT]}
    require_fresh(pulumi.stack, FILE)
    pulumi.state = {"resources": [ROOT, vm(1, **change)]}
    with pytest.raises(PulumiError, match="stale"):
        require_fresh(pulumi.stack, FILE)
    assert pulumi.changes == []


def test_file_that_is_saved_during_the_planning_makes_the_plan_stale(pulumi):
    pulumi.before["preview"] = [Path("__main__.py").touch]
    save_plan(pulumi)
    with pytest.raises(PulumiError, match="__main__"):
        require_fresh(pulumi.stack, FILE)


def test_failed_preview_leaves_no_earlier_plan(pulumi):
    save_plan(pulumi)
    pulumi.preview = FAILURE
    save_plan(pulumi)
    assert not FILE.exists()


def test_plan_that_could_not_be_shown_is_not_saved(pulumi):
    with pytest.raises(LookupError), saving_plan(pulumi.stack, FILE, lambda: None):
        raise LookupError
    assert not FILE.exists()


@with_steps
@pytest.mark.parametrize(("preview", "fact"), [(FAILURE, "no such flavor"), ({"steps": [DELETION]}, "w-2")])
def test_update_is_held_to_the_saved_steps(pulumi, preview, fact):
    save_plan(pulumi)
    assert enforcing_options(pulumi.stack, FILE, [], {}) == []
    pulumi.preview = preview
    with pytest.raises(PulumiError, match=fact):
        enforcing_options(pulumi.stack, FILE, [], {})


@with_steps
def test_plan_is_compared_with_its_project_from_any_folder(pulumi, tmp_path_factory, monkeypatch):
    save_plan(pulumi)
    file = FILE.absolute()
    monkeypatch.chdir(tmp_path_factory.mktemp("other"))
    require_fresh(pulumi.stack, file)
    assert enforcing_options(pulumi.stack, file, [], {}) == []


@pytest.mark.parametrize("text", ["{}", "{", "1", '["talosStacksSteps"]'])
def test_other_file_is_left_for_pulumi_to_judge(fake_backend, text):
    FILE.write_text(text)
    assert enforcing_options(fake_backend.stack, FILE, [], {}) == ["--plan", str(FILE)]


@with_steps
def test_stack_without_a_folder_is_held_to_the_patches_of_the_current_project(pulumi):
    pulumi.stack = PulumiStack(pulumi.stack.executable, pulumi.stack.name)
    save_plan(pulumi)
    Path("patches/new.yaml").touch()
    with pytest.raises(PulumiError, match=r"patches/new\.yaml changed"):
        require_fresh(pulumi.stack, FILE)
    with pytest.raises(PulumiError, match="a file in patches/ differs"):
        enforcing_options(pulumi.stack, FILE, [], {})
