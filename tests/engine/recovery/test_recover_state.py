"""What `recover` restores, repairs and reports once no update runs."""

import json
from unittest.mock import Mock

import httpx
import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.recovery import recover, run
from talos_stacks.state.update_records import WRITTEN_BY
from tests.cli.memory_pulumi import CORRUPT, MISSING, ROOT
from tests.network import mock_http
from tests.state.replacement import entry, membership, release, vm

EARLIER = "2026-12-01T00:00:00Z"
LATER = "2026-12-02T00:00:00Z"
BACKUPS = {EARLIER: {"resources": [ROOT, vm(1)]}, LATER: {"resources": [ROOT, vm(2)]}}
CURRENT = {"resources": [ROOT, vm(3)]}
OF_NEWER_RELEASE = {"resources": [ROOT, entry(tokens.MACHINE_SECRETS, outputs={WRITTEN_BY: "9.0.0"})]}
CLOUD = "https://app.pulumi.example/me"


@pytest.fixture
def pulumi(fake_backend):
    for time, state in BACKUPS.items():
        fake_backend.back_up(state, time)
    return fake_backend


@pytest.mark.parametrize(
    ("state", "restore", "expected"),
    [
        (CURRENT, "", CURRENT),
        (CURRENT, "yes", CURRENT),
        (CURRENT, EARLIER, BACKUPS[EARLIER]),
        (CORRUPT, EARLIER, BACKUPS[EARLIER]),
        (CORRUPT, "yes", BACKUPS[LATER]),
        (MISSING, "yes", BACKUPS[LATER]),
    ],
)
def test_backup_replaces_a_readable_state_only_if_it_is_named(pulumi, state, restore, expected):
    pulumi.state = state
    actions = recover(pulumi.stack, force=False, restore=restore)
    assert (pulumi.state, len(actions)) == (expected, state != expected)


@pytest.mark.parametrize(
    ("state", "restore", "fact"),
    [
        (CORRUPT, "", f"trial .* --restore {LATER}"),
        (MISSING, "", f"--restore {LATER}"),
        (CURRENT, "tomorrow", "tomorrow"),
        (OF_NEWER_RELEASE, "", "9.0.0"),
        (OF_NEWER_RELEASE, EARLIER, "9.0.0"),
    ],
)
def test_state_stays_without_a_valid_request_or_if_a_newer_release_wrote_it(pulumi, state, restore, fact):
    pulumi.state = state
    with pytest.raises(PulumiError, match=fact):
        recover(pulumi.stack, force=True, restore=restore)
    assert pulumi.changes == []


@pytest.mark.parametrize("is_cloud", [False, True])
def test_stack_without_a_backup_is_not_created(fake_backend, is_cloud):
    fake_backend.state = MISSING
    if is_cloud:
        fake_backend.url = CLOUD
    with pytest.raises(PulumiError, match="--talosconfig") as raised:
        recover(fake_backend.stack, force=True, restore="yes")
    assert (fake_backend.changes, "stack history" in str(raised.value)) == ([], is_cloud)


def test_stack_of_another_organization_is_not_called_lost(pulumi):
    pulumi.state = MISSING
    pulumi.url = CLOUD
    pulumi.other_stacks = ["team/own/trial"]
    with pytest.raises(PulumiError, match="--stack team/trial"):
        recover(pulumi.stack, force=True, restore="yes")
    assert pulumi.changes == []


def test_backups_of_an_empty_state_are_named_but_not_restored(fake_backend):
    fake_backend.state = {}
    assert recover(fake_backend.stack, force=False) == []
    fake_backend.back_up(CURRENT, LATER)
    (hint,) = recover(fake_backend.stack, force=False, restore="yes")
    assert f"--restore {LATER}" in hint and "import" not in fake_backend.changes


@pytest.mark.parametrize("marks", [{"delete": True}, {}], ids=["superseded", "invalid"])
def test_leftover_entry_is_removed_only_after_a_copy(pulumi, marks, tmp_path):
    kept = [ROOT, membership(11), release(12)]
    damaged = pulumi.state = {"resources": [*kept, release(3, **marks)]}
    (tmp_path / ".engine").touch()
    assert run(pulumi.stack, force=False, restore="") == 1
    assert pulumi.state == damaged
    (tmp_path / ".engine").unlink()
    assert run(pulumi.stack, force=False, restore="") == 0
    (copy,) = tmp_path.glob(".engine/states/*.json")
    assert (pulumi.state["resources"], json.loads(copy.read_text())["deployment"]) == (kept, damaged)


@pytest.mark.parametrize(
    ("operation", "type_token", "may_be_orphan"),
    [
        ("creating", "own:index:Record", True),
        ("creating", "own:index:PrivateNic", True),  # Scaleway has a resource of this kind
        ("creating", tokens.PROXMOX_VM, True),
        ("updating", tokens.PROXMOX_VM, False),
        ("deleting", tokens.PROXMOX_VM, False),
        ("creating", tokens.MEMBERSHIP, False),
        ("creating", tokens.CONFIGURATION_APPLY, False),
    ],
)
def test_only_a_creation_that_cannot_be_repeated_may_leave_an_orphan(pulumi, operation, type_token, may_be_orphan):
    pulumi.state["pending_operations"] = [{"type": operation, "resource": entry(type_token)}]
    cleared, *advice = recover(pulumi.stack, force=False)
    assert type_token in cleared and len(advice) == may_be_orphan
    assert all(type_token.rpartition(":")[2] in line for line in advice)


@pytest.mark.parametrize(
    ("operation", "status", "stays"), [("creating", 401, True), ("creating", 500, True), ("updating", 401, False)]
)
def test_possible_orphan_stays_pending_unless_the_platform_accepts_the_credential(
    pulumi, operation, status, stays, monkeypatch
):
    mock_http(monkeypatch, lambda _: httpx.Response(status))
    login = {"endpoint": "https://pve.example:8006", "apiToken": "me@pve!talos=expired"}
    provider = entry(tokens.CLUSTER, f"{tokens.PROVIDER_PREFIX}proxmoxve", id="1", inputs=login)
    pulumi.state = {
        "resources": [ROOT, provider, vm(1, provider=f"{provider['urn']}::1")],
        "pending_operations": [{"type": operation, "resource": vm(2, name="w-2")}],
    }
    code = run(pulumi.stack, force=True, restore="")
    assert (code, pulumi.changes) == ((1, []) if stays else (0, ["refresh"]))


@pytest.mark.parametrize("code", [0, 1])
def test_stack_is_ready_only_once_its_leftover_ports_are_closed(pulumi, code, monkeypatch, capsys):
    monkeypatch.setattr("talos_stacks.engine.recovery.close_leftover_ports", lambda _: code)
    assert run(pulumi.stack, force=False, restore="", recover_nodes=lambda: ["uncordoned w-1"]) == code
    action, *verdict = capsys.readouterr().out.splitlines()
    assert (action, len(verdict)) == ("uncordoned w-1", 1 - code)


def test_credential_that_cannot_be_stored_hides_no_cleared_operation(pulumi, monkeypatch, capsys):
    monkeypatch.setattr(
        "talos_stacks.engine.credentials.find_outdated",
        Mock(side_effect=PulumiError("HTTP 503")),
    )
    pulumi.state["pending_operations"] = [{"type": "updating", "resource": vm(1)}]
    assert run(pulumi.stack, force=False, restore="") == 1
    cleared, problem = capsys.readouterr().out.splitlines()
    assert "w-1" in cleared and problem == "HTTP 503"


def test_intact_stack_is_reported_as_ready(pulumi, capsys):
    assert run(pulumi.stack, force=False, restore="") == 0
    assert (len(capsys.readouterr().out.splitlines()), pulumi.changes) == (2, ["refresh"])


def test_no_file_of_the_project_is_taken_for_a_partial_state_without_a_login(pulumi):
    pulumi.errors = dict.fromkeys(("whoami", "export"), "error: not logged in")
    (pulumi.files / "trial.json.tmp").touch()
    assert run(pulumi.stack, force=True, restore="") == 1
    assert (pulumi.files / "trial.json.tmp").exists()


def test_known_error_of_pulumi_comes_with_its_fix(pulumi, capsys):
    pulumi.errors["export"] = "error: PULUMI_ACCESS_TOKEN must be set for login during non-interactive CLI sessions"
    assert run(pulumi.stack, force=False, restore="") == 1
    assert "talos-stacks pulumi login" in capsys.readouterr().err


def test_empty_state_is_recovered_although_its_backups_cannot_be_listed(fake_backend, monkeypatch):
    fake_backend.resources = []
    monkeypatch.setattr("talos_stacks.engine.state_store.newest_backups", Mock(side_effect=PulumiError("denied")))
    (action,) = recover(fake_backend.stack, force=False)
    assert "may have backups: denied" in action


def test_update_that_starts_while_the_orphans_are_deleted_keeps_its_lock_and_the_operations(pulumi):
    pulumi.pending = operations = [{"type": "creating", "resource": entry("own:index:Record")}]
    pulumi.before["refresh"] = [lambda: pulumi.lock(hostname="elsewhere")]
    with pytest.raises(PulumiError, match="another update of trial has just started"):
        recover(pulumi.stack, force=True)
    assert (pulumi.pending, len(pulumi.locks)) == (operations, 1)


@pytest.mark.parametrize("force", [True, False])
def test_advice_for_a_silent_platform_has_force_only_if_the_command_had_it(pulumi, monkeypatch, force):
    problem = Mock(is_denied=False)
    monkeypatch.setattr("talos_stacks.engine.pending_operations.find_credential_problem", lambda _: problem)
    pulumi.pending = [{"type": "creating", "resource": vm(2)}]
    with pytest.raises(PulumiError, match="--leave-orphans") as raised:
        recover(pulumi.stack, force=force)
    assert ("--force" in str(raised.value)) is force


def test_orphan_is_left_to_the_user_if_the_config_has_no_credential(pulumi):
    volume = entry("scaleway:block/volume:Volume", inputs={"tags": ["talos-stacks"]})
    pulumi.pending = [{"type": "creating", "resource": volume}]
    assert "may exist without being in the state" in recover(pulumi.stack, force=False)[1] and not pulumi.pending
