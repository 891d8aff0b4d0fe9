"""An interrupted `etcd restore` resumes, and does not erase the etcd that it has restored."""

import json
import os
import shutil
import time
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Code
from tests.cli.etcd_restore.project import RESTORED, checkpoints
from tests.lifecycle.snapshots.files import cluster_snapshot
from tests.memory_cluster.errors import HttpError, RpcError

DAY = 24 * 3600
OLD_CHECKPOINT = Path("state/talos-stacks/restore-memory.json")


def interrupt(project, memory, call, *, takes_effect):
    memory.fail(call, RpcError(Code.INTERNAL), times=1, takes_effect=takes_effect)
    assert project.run("--discard-current", "--yes")[0] == 1


def set_age(path, seconds, clock):
    clock.advance(1 - clock.now % 1)
    os.utime(path, (time.time() - seconds,) * 2)


@pytest.fixture
def checkpoint(project, memory):
    """The checkpoint of a restore that was interrupted after etcd had started."""
    interrupt(project, memory, "Bootstrap", takes_effect=True)
    (path,) = checkpoints()
    return path


def test_restored_etcd_is_not_erased_again(project, memory, checkpoint):
    set_age(checkpoint, DAY, memory.clock)
    project.restore("--discard-current")
    assert (memory.changes, checkpoints()) == (RESTORED, [])


def test_restore_that_has_not_started_etcd_uploads_the_snapshot_again(project, memory):
    interrupt(project, memory, "EtcdRecover", takes_effect=False)
    project.restore()
    assert memory.changes == RESTORED


def test_old_etcd_that_survives_a_failed_reset_does_not_count_as_restored(project, memory):
    interrupt(project, memory, "Reset", takes_effect=False)
    assert "--discard-current" in project.rejection("--yes")


def start_empty_etcd(memory):
    """Do what `talosctl bootstrap` does."""
    memory.etcd.snapshot = b""
    memory.etcd.members = []
    memory["cp1"].join_etcd()
    memory.etcd.join_waiting_machines()


def drop_revision(checkpoint):
    """Make the checkpoint one of 0.9.0."""
    content = json.loads(checkpoint.read_text())
    del content["revision"]
    checkpoint.write_text(json.dumps(content))


@pytest.mark.parametrize("is_answer_lost", [False, True])
def test_etcd_that_starts_without_the_snapshot_does_not_count_as_restored(project, memory, is_answer_lost):
    memory.before("Bootstrap", lambda: start_empty_etcd(memory))
    if is_answer_lost:
        memory.fail("Bootstrap", RpcError(Code.UNAVAILABLE), times=1)
    code, out, err = project.run("--discard-current", "--yes")
    assert (code, out, checkpoints()) == (1, "", [])
    assert "the snapshot was not restored" in err and "again with --discard-current" in err
    project.restore("--discard-current")


@pytest.mark.parametrize("is_old_checkpoint", [False, True])
def test_etcd_that_someone_bootstraps_after_a_failed_upload_is_not_resumed(project, memory, is_old_checkpoint):
    interrupt(project, memory, "EtcdRecover", takes_effect=False)
    if is_old_checkpoint:
        drop_revision(*checkpoints())
    start_empty_etcd(memory)
    error = project.rejection("--yes")
    assert "the snapshot was not restored" in error and "--discard-current" in error
    project.restore("--discard-current")


@pytest.mark.parametrize(
    "restored_at", [None, -1, 3600], ids=["never restored", "restored before", "with a fast clock"]
)
def test_lost_members_that_return_after_a_failed_upload_are_not_resumed(project, memory, restored_at):
    if restored_at:
        stamp = time.time_ns() // 1000 + restored_at * 10**6
        memory.etcd.snapshot = cluster_snapshot(project.members, compacted=stamp)
    lost = ("--lost=cp2", "--lost=cp3")
    for name in ("cp2", "cp3"):
        memory[name].power_off()
    memory.fail("EtcdRecover", RpcError(Code.INTERNAL), times=1)
    assert project.run("--yes", *lost)[0] == 1
    memory.etcd.remove(memory.etcd.members[0].id)
    for name in ("cp2", "cp3"):
        memory[name].boot()
    memory.etcd.alarms.append((memory["cp2"].member.id, "NOSPACE"))
    assert "the snapshot was not restored" in project.rejection("--yes", *lost)
    assert "remove it from --lost" in project.rejection("--yes", "--discard-current", *lost)
    project.restore("--discard-current")


def test_restore_is_neither_reported_nor_repeated_while_kubernetes_cannot_prove_it(project, memory, checkpoint):
    memory.fail("list nodes", HttpError(503))
    assert f"delete {checkpoint.absolute()} and add --discard-current" in project.rejection(
        "--discard-current", "--yes"
    )
    memory.clear_hooks()
    checkpoint.unlink()
    project.restore("--discard-current")
    assert memory.changes == RESTORED * 2


def test_restored_etcd_is_not_erased_again_because_one_query_fails(project, memory, checkpoint):
    memory.fail("EtcdStatus cp1", RpcError(Code.INTERNAL), times=1)
    project.restore("--discard-current")
    assert memory.changes == RESTORED


def test_resumed_restore_clears_the_alarm_of_the_snapshot(project, memory, checkpoint):
    memory.etcd.alarms.append((7, "NOSPACE"))
    assert "cleared the NOSPACE alarm" in project.restore().err
    assert memory.etcd.alarms == []


def test_lost_answer_to_the_bootstrap_does_not_fail_the_restore(project, memory):
    memory.fail("Bootstrap", RpcError(Code.UNAVAILABLE), times=1, takes_effect=True)
    project.restore("--discard-current")
    assert memory.changes == [*RESTORED, "EtcdRecover cp1"]


def test_checkpoint_expires_after_a_day(project, memory, checkpoint):
    set_age(checkpoint, DAY + 1, memory.clock)
    assert "--discard-current" in project.rejection("--yes")


def test_time_at_the_question_does_not_count_toward_that_day(project, memory):
    memory.before("Reset", lambda: set_age(checkpoints()[0], 2 * DAY, memory.clock))
    interrupt(project, memory, "Bootstrap", takes_effect=True)
    project.restore()
    assert memory.changes == RESTORED


def test_checkpoint_is_only_for_its_stack_and_its_snapshot(project, checkpoint):
    assert "--discard-current" in project.rejection("--yes", stack="copy")
    project.write_snapshot(data=b"last week")
    assert "--discard-current" in project.rejection("--yes")


@pytest.mark.parametrize("has_old_name", [False, True])
def test_checkpoint_of_an_older_release_is_resumed_and_removed(project, memory, checkpoint, has_old_name):
    drop_revision(checkpoint)
    if has_old_name:
        checkpoint.rename(OLD_CHECKPOINT)
    project.restore()
    assert (memory.changes, checkpoints()) == (RESTORED, [])


def test_unwritable_checkpoint_erases_nothing(project):
    Path("state").touch()
    assert "XDG_STATE_HOME" in project.rejection("--discard-current", "--yes")


def test_checkpoint_that_fails_after_the_erasure_is_only_a_warning(project, memory):
    memory.after("Reset", lambda: shutil.rmtree("state"))
    assert "restore-memory-" in project.restore("--discard-current").err
