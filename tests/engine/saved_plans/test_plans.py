"""`plan` and `apply` while Pulumi rejects update plans. tests/e2e/test_plans.py runs them with Pulumi itself."""

import json

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES, KEEPS_PROGRESS, UNREACHABLE_VMS
from talos_stacks.engine.migrations import migrate
from talos_stacks.engine.saved_plans.plans import pulumi_command
from talos_stacks.engine.stack import PulumiError, PulumiStack
from talos_stacks.engine.update_preview import preview_update
from tests.reports import fake_report
from tests.state.replacement import release

PLAN, APPLY = ([command, "--stack", "prod", "plan.json"] for command in ("plan", "apply"))
COMMON = ["--stack", "prod", "--non-interactive"]
UPDATE = {"op": "update", "urn": "urn:pulumi:prod::p::t::worker", "diffReasons": ["configuration"]}
VM = f"urn:pulumi:prod::p::{tokens.PROXMOX_VM}::w1"
FAILED = {"urn": VM, "initErrors": [f"updating {VM}: no such datastore"]}


@pytest.fixture
def pulumi(tmp_path, monkeypatch):
    """A project whose pulumi prints the file that is named like its command. `dead-host` fails a whole refresh."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "patches").mkdir()
    for name in ("Pulumi.yaml", "Pulumi.prod.yaml", "patches/own.yaml", "refresh"):
        (tmp_path / name).touch()
    (tmp_path / "stack").write_text("{}")
    (tmp_path / "preview").write_text(json.dumps({"steps": [UPDATE]}))
    script = tmp_path / "pulumi"
    script.write_text(
        f"""#!/bin/sh
echo "$@" >> arguments
case "$*" in *--exclude*) ;; *--refresh*) [ -e dead-host ] && cat dead-host && exit 1 ;; esac
{fake_report(tmp_path, unplannable=["renews a client certificate"])}
cat "$1"
"""
    )
    script.chmod(0o755)
    return script


def pulumi_arguments(pulumi, arguments):
    return pulumi_command(pulumi, arguments).arguments


def test_without_migration_pulumi_saves_the_plan(pulumi, tmp_path):
    pulumi_arguments(pulumi, PLAN)
    fake_report(tmp_path)
    file = str(tmp_path / "plan.json")  # absolute, because a lab's Pulumi runs in another folder
    assert pulumi_arguments(pulumi, PLAN) == ["preview", "--save-plan", file, *COMMON]
    assert pulumi_arguments(pulumi, APPLY) == ["up", "--yes", "--skip-preview", "--plan", file, *COMMON]


def test_plan_and_apply_refresh_after_a_failed_update(pulumi, tmp_path):
    (tmp_path / "stack").write_text(json.dumps({"deployment": {"resources": [FAILED]}}))
    fake_report(tmp_path)
    assert pulumi_arguments(pulumi, PLAN) == ["preview", "--save-plan", f"{tmp_path}/plan.json", "--refresh", *COMMON]
    assert "--refresh" in pulumi_arguments(pulumi, APPLY)


def test_plan_and_apply_refresh_around_a_dead_host_and_only_apply_writes(pulumi, tmp_path):
    (tmp_path / "stack").write_text(json.dumps({"deployment": {"resources": [FAILED]}}))
    error = {"severity": "error", "urn": VM, "message": "received an HTTP 595 response"}
    (tmp_path / "dead-host").write_text(json.dumps({"diagnostics": [error]}))
    fake_report(tmp_path)
    assert pulumi_arguments(pulumi, PLAN) == ["preview", "--refresh", "--exclude", VM, *COMMON]
    assert "refresh --yes" not in (tmp_path / "arguments").read_text()
    update = pulumi_command(pulumi, APPLY)
    assert (update.arguments, update.environment) == (
        ["up", "--yes", "--skip-preview", *COMMON],
        {UNREACHABLE_VMS: "w1", CONFIRMED_ERASURES: "", KEEPS_PROGRESS: "yes"},
    )
    assert f"refresh --yes --skip-preview --exclude {VM} " in (tmp_path / "arguments").read_text()


def test_replacement_that_pulumi_cannot_plan_with_a_refresh_gets_a_separate_one(pulumi, tmp_path):
    (tmp_path / "stack").write_text(json.dumps({"deployment": {"resources": [FAILED]}}))
    message = f"failed to verify snapshot: duplicate resource {release(1)['urn']} (not marked for deletion)"
    (tmp_path / "dead-host").write_text(json.dumps({"diagnostics": [{"severity": "error", "message": message}]}))
    assert pulumi_arguments(pulumi, PLAN) == ["preview", *COMMON]
    assert "refresh --yes" not in (tmp_path / "arguments").read_text()
    assert pulumi_arguments(pulumi, APPLY) == ["up", "--yes", "--skip-preview", *COMMON]
    assert "refresh --yes --skip-preview --stack" in (tmp_path / "arguments").read_text()


@pytest.mark.parametrize(("operations", "has_hint"), [(["refresh"], True), (["refresh", "same"], False)])
def test_failed_refresh_names_the_update_of_everything_else(pulumi, tmp_path, operations, has_hint):
    (tmp_path / "stack").write_text(json.dumps({"deployment": {"resources": [FAILED]}}))
    steps = [{"op": op, "urn": f"urn:pulumi:prod::p::{tokens.STACK}::p-prod"} for op in operations]
    error = {"severity": "error", "urn": VM, "message": "HTTP 500"}
    (tmp_path / "dead-host").write_text(json.dumps({"steps": steps, "diagnostics": [error]}))
    errors = preview_update(PulumiStack(pulumi, "prod"), ["--refresh"], {}).errors
    assert errors[-1].endswith(f"update everything else with `talos-stacks up --exclude {VM}`") is has_hint


@pytest.mark.parametrize("command", [PLAN, APPLY])
def test_state_that_needs_a_repair_gets_no_plan(pulumi, tmp_path, command):
    (tmp_path / "stack").write_text(json.dumps({"deployment": {"resources": [release(2), release(1, delete=True)]}}))
    with pytest.raises(PulumiError, match=r"replacement of w-1 .* `talos-stacks recover --stack prod`"):
        pulumi_command(pulumi, command)


def test_with_migration_apply_runs_without_pulumi_plan(pulumi):
    assert pulumi_arguments(pulumi, PLAN) == ["preview", *COMMON]
    assert pulumi_arguments(pulumi, APPLY) == ["up", "--yes", "--skip-preview", *COMMON]


@pytest.mark.parametrize(
    ("file", "text", "reason"),
    [
        ("preview", json.dumps({"steps": [UPDATE, {"op": "delete", "urn": VM}]}), f"not planned: delete {VM}"),
        ("preview", "{}", f"no longer planned: update {UPDATE['urn']} configuration"),
        ("Pulumi.prod.yaml", "config: {}", "the stack file or a file in patches/ differs"),
        ("patches/own.yaml", "machine: {}", "the stack file or a file in patches/ differs"),
    ],
)
def test_steps_without_an_origin_are_rejected_after_a_change(pulumi, tmp_path, file, text, reason):
    pulumi_arguments(pulumi, PLAN)
    saved = json.loads((tmp_path / "plan.json").read_text())
    del saved["talosStacksOrigin"]
    (tmp_path / "plan.json").write_text(json.dumps(saved))
    (tmp_path / file).write_text(text)
    with pytest.raises(PulumiError, match=f"nothing was applied. Run plan again\n  {reason}$"):
        pulumi_arguments(pulumi, APPLY)


def test_migration_that_pulumi_rejects_is_an_error(pulumi, tmp_path):
    fake_report(tmp_path)
    (tmp_path / "up").write_text("error: the snapshot has 1 pending operation(s)\n")
    with pytest.raises(PulumiError, match="pending operation"):
        migrate(PulumiStack(pulumi, "prod"))


def test_plan_does_not_overwrite_another_kind_of_file(pulumi, tmp_path):
    (tmp_path / "plan.json").write_text("config: {}")
    with pytest.raises(PulumiError, match="is not a plan"):
        pulumi_arguments(pulumi, PLAN)
    assert (tmp_path / "plan.json").read_text() == "config: {}"
