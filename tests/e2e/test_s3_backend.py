"""State in a bucket on a real S3 server: concurrent updates, a killed update, and a damaged state."""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.engine.tools import ensure_tool
from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.tools import VERSITYGW
from tests.e2e.support.killing import background_up, kill_when, lock_holder, locks, state_file
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.e2e.support.small import small_cluster
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

ENDPOINT, REGION = "127.0.0.1:7070", "us-east-1"
BACKEND = f"PULUMI_BACKEND_URL=s3://state?endpoint={ENDPOINT}&s3ForcePathStyle=true&disableSSL=true&region={REGION}"
VARIABLES = {
    "AWS_ACCESS_KEY_ID": "somebody",
    "AWS_SECRET_ACCESS_KEY": "made-up-for-this-test",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_DEFAULT_REGION": REGION,
    "AWS_ENDPOINT_URL": f"http://{ENDPOINT}",
}
STATE = ".pulumi/stacks/talos-stacks/lab.json"
CHANGE = "machine:\n  env:\n    CHANGE: '{}'\n"


@pytest.fixture(scope="module")
def stored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """A small deployed cluster whose state is in a bucket."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("stored"))
    rehearsal.topology = small_cluster("bare-metal")
    rehearsal.save()
    rehearsal.start()
    # The server stores the bucket in the lab's state folder, where the kill helpers read the state and the locks.
    root, scratch = rehearsal.run.folder, rehearsal.project.parent
    (root / "state").rename(scratch / "state-of-the-lab")
    with pytest.MonkeyPatch.context() as patch, (root / "logs/bucket.log").open("wb") as log:
        for name, value in VARIABLES.items():
            patch.setenv(name, value)
        server = subprocess.Popen(
            wrap_command(rehearsal.run, [*_server_command(scratch), str(root)]),
            env=os.environ
            | {"ROOT_ACCESS_KEY": VARIABLES["AWS_ACCESS_KEY_ID"], "ROOT_SECRET_KEY": VARIABLES["AWS_SECRET_ACCESS_KEY"]}
            | {"VGW_PORT": ENDPOINT, "VGW_REGION": REGION},
            stdout=log,
            stderr=log,
        )
        try:
            rehearsal.engine = ("env", BACKEND, "pulumi")
            eventually(lambda: bucket(rehearsal, "create").returncode == 0, what="the creation of the bucket")
            rehearsal.pulumi("stack", "init", "lab")
            rehearsal.up()
            yield rehearsal
        finally:
            rehearsal.down()
            server.wait(60)


def _server_command(folder: Path) -> list[str]:
    for name in ("sidecar", "versions"):
        (folder / name).mkdir()
    options = ["--sidecar", str(folder / "sidecar"), "--versioning-dir", str(folder / "versions")]
    return [str(ensure_tool(VERSITYGW)), "posix", *options]


def bucket(stored: Rehearsal, *arguments: str) -> subprocess.CompletedProcess[str]:
    return stored.execute(sys.executable, "-m", "tests.e2e.support.bucket", *arguments)


def recover(stored: Rehearsal, *options: str, fails: bool = False) -> str:
    selection = ("--project", str(stored.project), "--stack", "lab")
    command = (sys.executable, "-m", "talos_stacks.cli", "recover", *selection, *options)
    return stored.command("env", "CI=", BACKEND, *command, fails=fails)


def test_concurrent_update_is_rejected_and_the_first_succeeds(stored: Rehearsal) -> None:
    stored.patch("all/90-change.yaml", CHANGE.format("first"))
    with background_up(stored) as first:
        pid = lock_holder(stored, first)
        os.kill(pid, signal.SIGSTOP)
        try:
            output = stored.up(fails=True)
            advice = stored.command(
                "env", BACKEND, "talos-stacks", "pulumi", "up", "--yes", "--stack", "lab", fails=True
            )
        finally:
            os.kill(pid, signal.SIGCONT)
        assert "currently locked by 1 lock" in output and f"(pid {pid})" in output
        assert "an update of lab is still running" in advice and "pulumi cancel" not in advice
        assert first.wait(LONGEST_RUN) == 0
    assert stored.steps() == {} and not locks(stored)


def test_pulumi_honors_the_lock_of_a_reboot(stored: Rehearsal) -> None:
    script = (
        "import shutil, subprocess, sys; from pathlib import Path\n"
        "from talos_stacks.engine import stack, stack_lock\n"
        "target = stack.PulumiStack(Path(shutil.which('pulumi')), 'lab', Path(sys.argv[1]))\n"
        "with stack_lock.hold_stack_lock(target, ''): subprocess.run(['pulumi', 'up', '--yes', '--skip-preview'])"
    )
    result = stored.execute("env", BACKEND, sys.executable, "-c", script, str(stored.project))
    assert "currently locked by 1 lock" in result.stdout + result.stderr, result.stderr
    assert result.returncode == 0 and not locks(stored)


def test_recover_unlocks_the_stack_after_a_kill(stored: Rehearsal) -> None:
    stored.patch("all/90-change.yaml", CHANGE.format("second"))
    assert kill_when(stored, lambda progress: bool(progress.pending))
    output = recover(stored)
    assert "lock removed: created by" in output and "lab is ready for the next run" in output
    stored.up()
    assert stored.steps() == {}


@pytest.mark.parametrize(
    "damage",
    [
        "deleted",
        "truncated",
        "missing-resources",
    ],
)
def test_unreadable_state_is_restored_from_a_backup_on_request(damage: str, stored: Rehearsal) -> None:
    urns = {resource["urn"] for resource in stored.state()}
    if damage == "truncated":
        truncate_state(stored)
    elif damage == "deleted":
        assert bucket(stored, "delete", STATE).returncode == 0
    else:
        state = json.loads(state_file(stored).read_text())
        del state["checkpoint"]["latest"]["resources"][:5]
        put_state(stored, json.dumps(state).encode())
    output = recover(stored, fails=True)
    assert "the state of lab cannot be read; nothing was changed. Available backups: 20" in output
    newest = re.search(r"--restore (20\S+)`", output)
    assert newest and "there is no backup from tomorrow" in recover(stored, "--restore", "tomorrow", fails=True)
    assert f"restored the state from the backup of {newest[1]}" in recover(stored, "--restore", "yes")
    assert {resource["urn"] for resource in stored.state()} == urns
    assert stored.steps() == {} and stored.journal("violation") == []


def test_older_backup_can_replace_a_readable_state(stored: Rehearsal) -> None:
    output = recover(stored, "--restore", "no", fails=True)
    older = re.findall(r"(20\S+Z) with", output)[-1]
    assert f"restored the state from the backup of {older}" in recover(stored, "--restore", older)
    stored.up()
    assert stored.steps() == {}


def test_bucket_versioning_restores_the_previous_state(stored: Rehearsal) -> None:
    assert bucket(stored, "enable-versioning").returncode == 0
    stored.patch("all/90-change.yaml", CHANGE.format("third"))
    stored.up()
    before = state_file(stored).read_bytes()
    truncate_state(stored)
    assert bucket(stored, "revert", STATE).returncode == 0
    assert state_file(stored).read_bytes() == before
    assert stored.steps() == {}


def truncate_state(stored: Rehearsal) -> None:
    """Truncate the state as a broken upload would, and check that Pulumi cannot read it."""
    put_state(stored, state_file(stored).read_bytes()[:5000])
    assert "failed to load checkpoint" in stored.pulumi("preview", fails=True)


def put_state(stored: Rehearsal, state: bytes) -> None:
    file = stored.run.folder / "another-state"
    file.write_bytes(state)
    assert bucket(stored, "put", STATE, str(file)).returncode == 0
    file.unlink()


def test_new_passphrase_replaces_the_old_one(stored: Rehearsal) -> None:
    change = f"echo another-passphrase | env '{BACKEND}' pulumi stack change-secrets-provider passphrase"
    stored.command("sh", "-c", change)
    assert "incorrect passphrase" in stored.pulumi("preview", fails=True)
    stored.run.passphrase.write_text("another-passphrase")
    assert stored.steps() == {}
