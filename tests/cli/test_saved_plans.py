"""`preview --plans` and `up --plans` while Pulumi rejects update plans. Pulumi is a fake."""

import json
from pathlib import Path

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES, UNREACHABLE_VMS
from talos_stacks.engine.stack import PulumiError, PulumiStack
from talos_stacks.engine.update_preview import preview_update
from talos_stacks.engine.updates import migrate
from tests.cli.many_stacks.support import write_stacks
from tests.cli.updates import fake_updates, step
from tests.reports import fake_report
from tests.state.replacement import release

pytestmark = pytest.mark.slow

PLAN = ("preview", "--stack", "prod", "--plans", ".")
APPLY = ("up", "--stack", "prod", "--plans", ".", "--yes")
FILE = Path("plan-prod.json")
UPDATE = {"op": "update", "urn": "urn:pulumi:prod::p::t::worker", "diffReasons": ["configuration"]}
VM = f"urn:pulumi:prod::p::{tokens.PROXMOX_VM}::w1"
FAILED = {"urn": VM, "initErrors": [f"updating {VM}: no such datastore"]}


@pytest.fixture
def updates(checkout, fake_pulumi, monkeypatch):
    """A project whose update needs a state migration. The fake's file `dead-host` fails a whole refresh."""
    write_stacks(checkout, prod=[])
    for name, output in {"whoami": {"url": "gs://state"}, "stack": {}, "preview": {"steps": [UPDATE]}}.items():
        (fake_pulumi / name).write_text(json.dumps(output))
    (fake_pulumi / "refresh").touch()
    dead_host = 'case "$*" in *--exclude*) ;; *--refresh*) [ -e dead-host ] && cat dead-host && exit 1 ;; esac'
    script = fake_pulumi / "pulumi"
    script.write_text(script.read_text().replace('cat "$1"', f'{dead_host}\ncat "$1"'))
    fake_report(fake_pulumi, unplannable=["renews a client certificate"])
    return fake_updates(monkeypatch)


def store(fake_pulumi, *resources):
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": resources}}))


def fail_refresh(fake_pulumi, message, steps=()):
    store(fake_pulumi, FAILED)
    error = {"severity": "error", "urn": VM, "message": message}
    (fake_pulumi / "dead-host").write_text(json.dumps({"steps": steps, "diagnostics": [error]}))


def calls(fake_pulumi):
    return (fake_pulumi / "arguments").read_text()


def test_without_migration_pulumi_saves_the_plan(run, updates, fake_pulumi):
    run(*PLAN)
    fake_report(fake_pulumi)
    assert run(*PLAN)[0] == 2 and "talosStacksSteps" not in FILE.read_text()
    assert run(*APPLY)[0] == 0
    # The path is absolute, because a lab's Pulumi runs in another folder.
    assert updates.options == [["--stack", "prod", "--plan", str(FILE.absolute())]]


def test_plans_of_all_stacks_are_saved_in_a_new_folder(run, updates, checkout):
    write_stacks(checkout, prod=[], second=[])
    assert run("preview", "--all", "--plans", "out/plans")[0] == 2
    assert sorted(file.name for file in Path("out/plans").iterdir()) == ["plan-prod.json", "plan-second.json"]


def test_plan_and_update_refresh_after_a_failed_update(run, updates, fake_pulumi):
    store(fake_pulumi, FAILED)
    fake_report(fake_pulumi)
    assert run(*PLAN)[0] == 2 and f"--save-plan {FILE.absolute()} --refresh " in calls(fake_pulumi)
    assert run(*APPLY)[0] == 0 and "--refresh" in updates.options[0]


def test_plan_and_update_refresh_around_a_dead_host_and_only_the_update_writes(run, updates, fake_pulumi):
    fail_refresh(fake_pulumi, "received an HTTP 595 response")
    fake_report(fake_pulumi)
    assert run(*PLAN)[0] == 2 and f"--refresh --exclude {VM} " in calls(fake_pulumi)
    assert "refresh --yes" not in calls(fake_pulumi)
    assert run(*APPLY)[0] == 0 and updates.options == [["--stack", "prod"]]
    assert updates.environments[0].items() >= {UNREACHABLE_VMS: "w1", CONFIRMED_ERASURES: ""}.items()
    assert f"refresh --yes --skip-preview --exclude {VM} " in calls(fake_pulumi)


def test_replacement_that_pulumi_cannot_plan_with_a_refresh_gets_a_separate_one(run, updates, fake_pulumi):
    duplicate = f"duplicate resource {release(1)['urn']} (not marked for deletion)"
    fail_refresh(fake_pulumi, f"failed to verify snapshot: {duplicate}")
    assert run(*PLAN)[0] == 2 and "refresh --yes" not in calls(fake_pulumi)
    assert run(*APPLY)[0] == 0 and updates.options == [["--stack", "prod"]]
    assert "refresh --yes --skip-preview --stack" in calls(fake_pulumi)


@pytest.mark.parametrize(("operations", "has_hint"), [(["refresh"], True), (["refresh", "same"], False)])
def test_failed_refresh_names_the_update_of_everything_else(updates, fake_pulumi, operations, has_hint):
    steps = [{"op": op, "urn": f"urn:pulumi:prod::p::{tokens.STACK}::p-prod"} for op in operations]
    fail_refresh(fake_pulumi, "HTTP 500", steps)
    errors = preview_update(PulumiStack(fake_pulumi / "pulumi", "prod"), ["--refresh"], {}).errors
    assert errors[-1].endswith(f"update everything else with `talos-stacks up --exclude {VM}`") is has_hint


def test_state_that_needs_a_repair_gets_no_plan_and_takes_none(run, updates, fake_pulumi):
    run(*PLAN)
    store(fake_pulumi, release(2), release(1, delete=True))
    assert "is stale" in run(*APPLY)[2] and updates.options == []
    code, _, err = run(*PLAN)
    assert code == 1 and "replacement of w-1" in err and "`talos-stacks recover --stack prod`" in err
    assert not FILE.exists()


def test_with_migration_the_update_runs_without_pulumis_plan(run, updates, fake_pulumi):
    assert "cannot save an update plan that renews a client certificate" in run(*PLAN)[1]
    assert "--save-plan" not in calls(fake_pulumi)
    assert run(*APPLY)[0] == 0 and updates.options == [["--stack", "prod"]]


@pytest.mark.parametrize(
    ("file", "text", "reason"),
    [
        ("preview", json.dumps({"steps": [UPDATE, {"op": "create", "urn": VM}]}), f"not planned: create {VM}"),
        ("preview", "{}", f"no longer planned: update {UPDATE['urn']} configuration"),
        ("Pulumi.prod.yaml", "# edited", "the stack file or a file in patches/ differs"),
        ("patches/README.md", "Ours", "the stack file or a file in patches/ differs"),
    ],
)
def test_steps_without_an_origin_are_rejected_after_a_change(run, updates, fake_pulumi, file, text, reason):
    run(*PLAN)
    FILE.write_text(FILE.read_text().replace("talosStacksOrigin", "other"))
    if file == "preview":
        (fake_pulumi / file).write_text(text)
    else:
        with Path(file).open("a") as edited:
            edited.write(text)
    code, _, err = run(*APPLY)
    assert (code, updates.options) == (1, []) and f"nothing was applied. Save a new plan {reason}" in " ".join(
        err.split()
    )


def test_erasures_are_those_of_the_state_that_the_refresh_has_saved(run, updates, fake_pulumi, monkeypatch):
    def store_credentials(_):
        store(
            fake_pulumi,
            FAILED,
            step("delete", tokens.OPENSTACK_SERVER, "w-2", "s2", "w-2")["oldState"] | {"delete": True},
        )
        return ["stored"]

    store(fake_pulumi, FAILED)
    run(*PLAN)
    monkeypatch.setattr("talos_stacks.engine.update_preview.store_credentials", store_credentials)
    code, _, err = run(*APPLY)
    assert (code, updates.options) == (1, []) and "w-2" in err


def test_migration_that_pulumi_rejects_is_an_error(updates, fake_pulumi):
    fake_report(fake_pulumi)
    (fake_pulumi / "up").write_text("error: the snapshot has 1 pending operation(s)\n")
    with pytest.raises(PulumiError, match="pending operation"):
        migrate(PulumiStack(fake_pulumi / "pulumi", "prod"))


def test_plan_does_not_overwrite_another_kind_of_file(run, updates):
    FILE.write_text("config: {}")
    assert "is not a plan" in run(*PLAN)[2] and FILE.read_text() == "config: {}"


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        (APPLY, "plan-prod.json does not exist"),
        ((*APPLY, "--refresh"), "could add changes"),
        ((*APPLY, "--plan", "other.json"), "both name a saved plan"),
        ((*PLAN, "--refresh"), "reverts no drift"),
    ],
)
def test_unusable_request_runs_no_preview(command, reason, run, updates, fake_pulumi):
    (fake_pulumi / "arguments").touch()
    code, _, err = run(*command)
    assert code == 1 and reason in err and "preview" not in calls(fake_pulumi)
