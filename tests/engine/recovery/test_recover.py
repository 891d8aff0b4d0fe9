"""`recover` and the lock check, with the real Pulumi on a state without a cluster."""

import json
import os
import socket
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import CliError, OperationError, PulumiError
from talos_stacks.engine import backend, lock_holders, state_store, statefiles, updates
from talos_stacks.engine.backend import explain_error
from talos_stacks.engine.pending_operations import OrphanError, clean_up_operation
from talos_stacks.engine.plugin.resources import RESOURCES
from talos_stacks.engine.processes import User, current_user
from talos_stacks.engine.recovery import recover, run
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.state_store import newest_backups
from talos_stacks.platforms.scaleway import orphans
from tests.docs.outputs import assert_documented
from tests.lifecycle.snapshots.files import bucket
from tests.serving import serve_in_thread
from tests.state.replacement import membership, release

pytestmark = pytest.mark.slow

ROOT = {"urn": "urn:pulumi:trial::own::pulumi:pulumi:Stack::own-trial", "type": "pulumi:pulumi:Stack", "custom": False}
STATE = "state/.pulumi/stacks/own/trial.json"
UNUSED_PID = 2**22 + 1


@pytest.fixture
def stack(tmp_path, engine, monkeypatch):
    """A stack that does not exist yet. The AWS SDKs have static keys, and no endpoint outside this host."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "PULUMI_")) or name == "CI"]:
        monkeypatch.delenv(name)
    (tmp_path / "state").mkdir()
    (tmp_path / "Pulumi.yaml").write_text("name: own\nruntime: python\n")
    with bucket() as empty:
        for name, value in {
            "PULUMI_HOME": str(tmp_path / "home"),
            "PULUMI_BACKEND_URL": f"file://{tmp_path}/state",
            "PULUMI_CONFIG_PASSPHRASE": "trial",
            "AWS_ACCESS_KEY_ID": "somebody",
            "AWS_SECRET_ACCESS_KEY": "made-up",
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": empty.url,
        }.items():
            monkeypatch.setenv(name, value)
        yield PulumiStack(engine, "trial", tmp_path)


class KeyService(BaseHTTPRequestHandler):
    """AWS KMS, with a cipher that changes nothing."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        data = request.get("Plaintext") or request["CiphertextBlob"]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"Plaintext": data, "CiphertextBlob": data}).encode())


def write_backup(stack):
    backup = stack.folder / f"{STATE}.bak"
    backup.parent.mkdir(parents=True, exist_ok=True)
    backup.write_text(json.dumps({"version": 3, "checkpoint": {"latest": {"resources": [ROOT]}}}))


def write_lock(stack, **changes):
    file = stack.folder / "state/.pulumi/locks/organization/own/trial/one.json"
    file.parent.mkdir(parents=True, exist_ok=True)
    holder = {"pid": UNUSED_PID, "username": current_user().name, "hostname": socket.gethostname()}
    file.write_text(json.dumps(holder | {"timestamp": "2026-12-01T00:00:00Z"} | changes))
    return file


@pytest.mark.parametrize("url", ["file://{absolute}?no_tmp_dir=true", "file://./state", "file://~/{from_home}"])
def test_backups_are_found_in_every_form_of_directory(stack, monkeypatch, url):
    folder = stack.folder / "state"
    url = url.format(absolute=folder, from_home=os.path.relpath(folder, current_user().home))
    monkeypatch.setenv("PULUMI_BACKEND_URL", url)
    monkeypatch.setenv("HOME", str(stack.folder / "ignored/by/pulumi"))
    write_backup(stack)
    with pytest.raises(PulumiError, match=r"Available backups: \S+ with 1 resource"):
        recover(PulumiStack(stack.executable, "organization/own/trial", stack.folder), force=False)
    assert (folder / ".pulumi/meta.yaml").exists(), "Pulumi uses the same folder"


def test_backups_are_found_after_a_local_login(stack, monkeypatch):
    monkeypatch.setattr(statefiles, "current_user", lambda: User("me", stack.folder / "state"))
    write_backup(stack)
    assert len(newest_backups("file://~", "trial", project="own")) == 1


@pytest.mark.parametrize("query", ["", "?endpoint=http://{}", "?endpoint={}&disableSSL=1&s3ForcePathStyle=true"])
def test_every_form_of_bucket_reaches_its_server_and_shows_its_error(stack, monkeypatch, query):
    url = "s3://state/team" + query.format(os.environ["AWS_ENDPOINT_URL"].removeprefix("http://"))
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: url)
    with pytest.raises(PulumiError, match=r"cannot access the files in s3://state/team.*prefix=team.*NoSuchKey"):
        recover(stack, force=False)


def test_pulumi_cloud_is_not_asked_for_files(stack, monkeypatch):
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: os.environ["AWS_ENDPOINT_URL"])
    monkeypatch.setattr(state_store, "_store", Mock(side_effect=AssertionError))
    with pytest.raises(PulumiError, match="pulumi stack export --version VERSION"):
        recover(stack, force=False, restore="2026-12-01T00:00:00Z")


def test_lock_in_pulumi_cloud_needs_force(stack):
    holders = lock_holders.holders_in_error("error: [409] Conflict: Another update is currently in progress.")
    with pytest.raises(PulumiError, match="recover --stack trial --force"):
        lock_holders.require_dead_holders(stack, holders, force=False)


def test_recreated_stack_keeps_the_key_of_its_key_service(stack, monkeypatch):
    with serve_in_thread(HTTPServer(("127.0.0.1", 0), KeyService)) as url:
        monkeypatch.setenv("AWS_ENDPOINT_URL", url)
        file = stack.folder / "Pulumi.trial.yaml"
        text = f"secretsprovider: awskms://alias/prod?endpoint={url}\nencryptedkey: {'A' * 43}=\n"
        file.write_text(text)
        backend.create_stack(stack)
        assert file.read_text() == text
        (stack.folder / STATE).unlink()
        write_backup(stack)
        monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE")
        assert recover(stack, force=False, restore="yes")[0].startswith("restored the state")
        assert file.read_text() == text


@pytest.mark.parametrize("is_deleted", [True, False])
def test_damaged_state_is_restored_only_when_its_lock_holder_is_dead(stack, monkeypatch, is_deleted):
    write_backup(stack)
    if not is_deleted:
        (stack.folder / STATE).write_text("{")
    lock = write_lock(stack)
    monkeypatch.setenv("CI", "true")
    with pytest.raises(PulumiError, match="cannot check whether that update is still running"):
        recover(stack, force=False, restore="yes")
    assert lock.exists()
    monkeypatch.delenv("CI")
    removed, restored = recover(stack, force=False, restore="yes")
    assert removed.startswith("lock removed") and restored.startswith("restored the state") and not lock.exists()


def test_damaged_state_lists_its_backups_and_is_restored_only_on_request(stack, capsys):
    write_backup(stack)
    (stack.folder / STATE).write_text("{")
    assert run(stack, force=False, restore="") == 1
    assert (stack.folder / STATE).read_text() == "{"
    assert_documented("state-backups", capsys.readouterr().err)
    assert run(stack, force=False, restore="yes") == 0
    assert_documented("state-restored", capsys.readouterr().out)


def write_state(stack, *resources):
    stack.create()
    file = stack.folder / STATE
    state = json.loads(file.read_text())
    state["checkpoint"]["latest"]["resources"] = [ROOT, *({**entry, "custom": False} for entry in resources)]
    file.write_text(json.dumps(state))


@pytest.mark.parametrize("marks", [{"delete": True}, {}], ids=["superseded", "invalid"])
def test_duplicate_entry_is_removed_after_a_copy_once_no_update_runs(stack, monkeypatch, marks):
    write_state(stack, membership(11), release(12), release(3, **marks))
    if not marks:
        assert "recover --stack trial` repairs it" in explain_error(stack.run("refresh", "--yes").stderr, "trial")
    write_lock(stack)
    monkeypatch.setenv("CI", "true")
    with pytest.raises(PulumiError, match="cannot check whether that update is still running"):
        recover(stack, force=False)
    assert len(stack.deployment()["resources"]) == 4

    removed, repaired = recover(stack, force=True)
    assert removed.startswith("lock removed") and "the interrupted replacement of w-1" in repaired
    assert [entry["created"][14:16] for entry in stack.deployment()["resources"][1:]] == ["11", "12"]
    assert recover(stack, force=False) == []
    copy = Path(repaired.rpartition(" is in ")[2])
    assert len(json.loads(copy.read_text())["deployment"]["resources"]) == 4 and copy.stat().st_mode & 0o777 == 0o600


def test_pulumi_keeps_a_creation_pending_while_it_checks_the_lock(stack, monkeypatch):
    write_state(stack)
    file = stack.folder / STATE
    state = json.loads(file.read_text())
    volume = {
        "urn": "urn:pulumi:trial::own::scaleway:block/volume:Volume::data",
        "type": "scaleway:block/volume:Volume",
    }
    state["checkpoint"]["latest"]["pending_operations"] = [{"type": "creating", "resource": volume}]
    file.write_text(json.dumps(state))
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: os.environ["AWS_ENDPOINT_URL"])
    monkeypatch.setattr(orphans, "delete_orphan", Mock(side_effect=[OperationError("status 500"), "deleted"]))
    with pytest.raises(OrphanError):
        recover(stack, force=False)
    assert "  deleted" in recover(stack, force=False) and not stack.deployment().get("pending_operations")


def test_state_is_not_repaired_without_a_copy(stack):
    write_state(stack, release(12), release(3))
    (stack.folder / ".engine").write_text("")
    with pytest.raises(PulumiError, match="was not changed, because no copy of it can be written"):
        recover(stack, force=False)
    assert len(stack.deployment()["resources"]) == 3


@pytest.mark.parametrize(
    ("ci", "changes", "message"),
    [
        ("false", {}, "an update that was killed.*`talos-stacks recover --stack trial`"),
        ("true", {}, "cannot check"),
        ("", {"username": "colleague"}, "cannot check"),
        ("", {"hostname": "elsewhere"}, "cannot check"),
    ],
)
def test_equal_host_name_alone_does_not_prove_that_an_update_has_ended(stack, monkeypatch, ci, changes, message):
    monkeypatch.setenv("CI", ci)
    write_lock(stack, **changes)
    with pytest.raises(PulumiError, match=message):
        lock_holders.require_unlocked(stack)


def test_second_update_is_told_to_wait(stack):
    assert stack.run("stack", "init").returncode == 0
    with subprocess.Popen(["pulumi"], executable="cat", stdin=subprocess.PIPE) as first:
        write_lock(stack, pid=first.pid)
        command = [sys.executable, "-m", "talos_stacks.engine", "up", "--yes", "--stack", "trial"]
        second = subprocess.run(command, cwd=stack.folder, capture_output=True, text=True)
        with pytest.raises(CliError, match="an update of trial is still running"):
            updates.run(stack, "destroy")
    assert second.returncode == 1 and "an update of trial is still running" in second.stderr
    assert "cancel" not in second.stderr and "recover" not in second.stderr


@pytest.mark.parametrize("token", RESOURCES)
def test_lifecycle_resource_leaves_nothing_to_delete(token):
    operation = {"type": "creating", "resource": {"type": token, "urn": f"urn:pulumi:trial::own::{token}::cp-01"}}
    assert len(clean_up_operation(PulumiStack(Path(), "trial"), operation)) == 1
