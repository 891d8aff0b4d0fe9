"""A state in a bucket of a real S3 service: two runs at once, a killed one, and a state that was damaged."""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.pulumi_cli.tools import binary
from talos_stacks.simulator.exec import entering
from talos_stacks.simulator.tools import VERSITYGW
from tests.e2e.support.killing import holder_of_the_lock, kill_when, locks, started, state_file
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.e2e.support.small import small
from tests.waiting import eventually

pytestmark = pytest.mark.stack

WHERE, REGION = "127.0.0.1:7070", "us-east-1"
BACKEND = f"PULUMI_BACKEND_URL=s3://state?endpoint={WHERE}&s3ForcePathStyle=true&disableSSL=true&region={REGION}"
VARIABLES = {
    "AWS_ACCESS_KEY_ID": "somebody",
    "AWS_SECRET_ACCESS_KEY": "made-up-for-this-test",
    "AWS_DEFAULT_REGION": REGION,
    "AWS_ENDPOINT_URL": f"http://{WHERE}",
}
STATE = ".pulumi/stacks/talos-stacks/lab.json"
CHANGE = "machine:\n  env:\n    CHANGE: '{}'\n"


@pytest.fixture(scope="module")
def stored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """A small cluster that is up, with its state in a bucket."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("stored"))
    rehearsal.topology = small("bare-metal")
    rehearsal.save()
    rehearsal.start()
    # The bucket lies where a lab keeps its state, so that what looks for that finds it.
    root, beside = rehearsal.run.folder, rehearsal.project.parent
    (root / "state").rename(beside / "state-of-the-lab")
    with pytest.MonkeyPatch.context() as patch, (root / "logs/bucket.log").open("wb") as log:
        for name, value in VARIABLES.items():
            patch.setenv(name, value)
        service = subprocess.Popen(
            entering(rehearsal.run, [*_service(beside), str(root)]),
            env=os.environ
            | {"ROOT_ACCESS_KEY": VARIABLES["AWS_ACCESS_KEY_ID"], "ROOT_SECRET_KEY": VARIABLES["AWS_SECRET_ACCESS_KEY"]}
            | {"VGW_PORT": WHERE, "VGW_REGION": REGION},
            stdout=log,
            stderr=log,
        )
        try:
            rehearsal.engine = ("env", BACKEND, "pulumi")
            eventually(lambda: versions(rehearsal, "make").returncode == 0, what="a bucket")
            rehearsal.pulumi("stack", "init", "lab")
            rehearsal.up()
            yield rehearsal
        finally:
            rehearsal.down()
            service.wait(60)


def _service(folder: Path) -> list[str]:
    for name in ("sidecar", "versions"):
        (folder / name).mkdir()
    where = ["--sidecar", str(folder / "sidecar"), "--versioning-dir", str(folder / "versions")]
    return [str(binary(VERSITYGW)), "posix", *where]


def versions(stored: Rehearsal, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return stored.ended(sys.executable, "-m", "tests.e2e.support.versions", *arguments)


def recover(stored: Rehearsal, *options: str, fails: bool = False) -> str:
    """``make recover``, as the Makefile has it."""
    command = (sys.executable, "-m", "talos_stacks.pulumi_cli", "recover", "--stack", "lab", *options)
    return stored.command("env", BACKEND, *command, fails=fails)


def test_a_second_run_is_refused_and_the_first_ends_well(stored: Rehearsal) -> None:
    stored.patch("all/90-change.yaml", CHANGE.format("first"))
    with started(stored) as first:
        engine = holder_of_the_lock(stored, first)
        os.kill(engine, signal.SIGSTOP)
        try:
            said = stored.up(fails=True)
        finally:
            os.kill(engine, signal.SIGCONT)
        assert "currently locked by 1 lock" in said and f"(pid {engine})" in said
        assert first.wait(LONGEST_RUN) == 0
    assert stored.steps() == {} and not locks(stored)


def test_after_a_killed_run_one_command_makes_the_stack_ready_again(stored: Rehearsal) -> None:
    stored.patch("all/90-change.yaml", CHANGE.format("second"))
    assert kill_when(stored, lambda now: bool(now.pending))
    said = recover(stored)
    assert "lock removed: created by" in said and "lab is ready for the next run" in said
    stored.up()
    assert stored.steps() == {}


@pytest.mark.parametrize(
    "how",
    [
        "gone",
        *(pytest.param(how, marks=pytest.mark.exhaustive) for how in ("cut in half", "without its first resources")),
    ],
)
def test_a_lost_state_is_replaced_by_a_copy_when_a_person_says_so(how: str, stored: Rehearsal) -> None:
    whole = {each["urn"] for each in stored.state()}
    if how == "cut in half":
        damage(stored)
    elif how == "gone":
        assert versions(stored, "delete", STATE).returncode == 0
    else:
        state = json.loads(state_file(stored).read_text())
        del state["checkpoint"]["latest"]["resources"][:5]
        put(stored, json.dumps(state).encode())
    said = recover(stored, fails=True)
    assert "the state of lab cannot be read; nothing was changed. There are copies of 20" in said
    newest = re.search(r"RESTORE=(\S+)`", said)
    assert newest and "there is no copy of tomorrow" in recover(stored, "--restore", "tomorrow", fails=True)
    assert f"the state is the copy of {newest[1]}" in recover(stored, "--restore", "yes")
    assert {each["urn"] for each in stored.state()} == whole
    assert stored.steps() == {} and stored.journal("violation") == []


@pytest.mark.exhaustive
def test_an_older_copy_can_be_taken_though_the_state_can_be_read(stored: Rehearsal) -> None:
    said = recover(stored, "--restore", "no", fails=True)
    older = re.findall(r"(20\S+Z), with", said)[-1]
    assert f"the state is the copy of {older}" in recover(stored, "--restore", older)
    stored.up()
    assert stored.steps() == {}


@pytest.mark.exhaustive
def test_a_bucket_with_versions_gives_the_one_before(stored: Rehearsal) -> None:
    assert versions(stored, "keep").returncode == 0
    stored.patch("all/90-change.yaml", CHANGE.format("third"))
    stored.up()
    before = state_file(stored).read_bytes()
    damage(stored)
    assert versions(stored, "back", STATE).returncode == 0
    assert state_file(stored).read_bytes() == before
    assert stored.steps() == {}


def damage(stored: Rehearsal) -> None:
    """Write half of the state, as a broken upload or a hand would, and see that no command can read it."""
    put(stored, state_file(stored).read_bytes()[:5000])
    assert "failed to load checkpoint" in stored.pulumi("preview", fails=True)


def put(stored: Rehearsal, state: bytes) -> None:
    file = stored.run.folder / "another-state"
    file.write_bytes(state)
    assert versions(stored, "put", STATE, str(file)).returncode == 0
    file.unlink()


def test_a_new_passphrase_takes_the_place_of_the_old_one(stored: Rehearsal) -> None:
    change = f"echo another-passphrase | env '{BACKEND}' pulumi stack change-secrets-provider passphrase"
    stored.command("sh", "-c", change)
    assert "incorrect passphrase" in stored.pulumi("preview", fails=True)
    stored.run.passphrase.write_text("another-passphrase")
    assert stored.steps() == {}
