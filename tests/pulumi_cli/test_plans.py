"""`plan` and `apply` while Pulumi rejects update plans. tests/e2e/test_plans.py runs them with Pulumi itself."""

import json

import pytest

from talos_stacks.internal_variables import ONLY_STATE
from talos_stacks.pulumi_cli.migrations import migrate
from talos_stacks.pulumi_cli.plans import pulumi_arguments
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack
from talos_stacks.topology.state_check import RESULT_PREFIX

PLAN, APPLY = ([command, "--stack", "prod", "plan.json"] for command in ("plan", "apply"))
COMMON = ["--stack", "prod", "--non-interactive"]
UPDATE = {"op": "update", "urn": "worker", "diffReasons": ["configuration"]}


@pytest.fixture
def pulumi(tmp_path, monkeypatch):
    """A project whose pulumi prints the file `check` for the state check, and `preview` otherwise."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "patches").mkdir()
    for name in ("Pulumi.yaml", "Pulumi.prod.yaml", "patches/own.yaml"):
        (tmp_path / name).touch()
    (tmp_path / "check").write_text(f"error: {RESULT_PREFIX}renews a client certificate\n")
    (tmp_path / "preview").write_text(json.dumps({"steps": [UPDATE]}))
    script = tmp_path / "pulumi"
    script.write_text(f'#!/bin/sh\n[ -z "${ONLY_STATE}" ] && exec cat preview\ncat check\nexit 1\n')
    script.chmod(0o755)
    return script


def test_without_migration_pulumi_saves_the_plan(pulumi, tmp_path):
    pulumi_arguments(pulumi, PLAN)
    (tmp_path / "check").write_text("error: no state migration is due\n")
    assert pulumi_arguments(pulumi, PLAN) == ["preview", "--save-plan", "plan.json", *COMMON]
    assert pulumi_arguments(pulumi, APPLY) == ["up", "--yes", "--skip-preview", "--plan", "plan.json", *COMMON]


def test_plan_and_apply_refresh_after_a_failed_update(pulumi, tmp_path):
    failed = {"initErrors": ["updating urn:pulumi:prod::p::t::vm: no such flavor"]}
    (tmp_path / "preview").write_text(json.dumps({"deployment": {"resources": [failed]}}))
    (tmp_path / "check").write_text("error: no state migration is due\n")
    assert pulumi_arguments(pulumi, PLAN) == ["preview", "--save-plan", "plan.json", "--refresh", *COMMON]
    assert "--refresh" in pulumi_arguments(pulumi, APPLY)


def test_with_migration_apply_runs_without_pulumi_plan(pulumi):
    assert pulumi_arguments(pulumi, PLAN) == ["preview", *COMMON]
    assert pulumi_arguments(pulumi, APPLY) == ["up", "--yes", "--skip-preview", *COMMON]


@pytest.mark.parametrize(
    ("file", "text", "reason"),
    [
        ("preview", json.dumps({"steps": [UPDATE, {"op": "delete", "urn": "vm"}]}), "not planned: delete vm"),
        ("preview", "{}", "no longer planned: update worker configuration"),
        ("Pulumi.prod.yaml", "config: {}", "the stack file or a file in patches/ differs"),
        ("patches/own.yaml", "machine: {}", "the stack file or a file in patches/ differs"),
    ],
)
def test_change_after_the_plan_is_rejected(pulumi, tmp_path, file, text, reason):
    pulumi_arguments(pulumi, PLAN)
    (tmp_path / file).write_text(text)
    with pytest.raises(PulumiError, match=f"nothing was applied. Run plan again\n  {reason}$"):
        pulumi_arguments(pulumi, APPLY)


def test_migration_that_pulumi_rejects_is_an_error(pulumi, tmp_path):
    (tmp_path / "check").write_text("error: the snapshot has 1 pending operation(s)\n")
    with pytest.raises(PulumiError, match="pending operation"):
        migrate(PulumiStack(pulumi, "prod"))
